"""curve feature: the completion of an upgrade. Only the upgrade guide names it."""
