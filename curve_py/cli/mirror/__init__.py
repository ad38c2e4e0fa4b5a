"""curve mirror: standby copies of volumes in a second cluster."""
