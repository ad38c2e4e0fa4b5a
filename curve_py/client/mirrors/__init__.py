"""Standby copies of volumes in a second cluster."""
