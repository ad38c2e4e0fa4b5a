"""curve disk."""
