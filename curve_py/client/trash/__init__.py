"""Deleted volumes that can still be restored."""
