"""Mirrors: standby copies of volumes in a second cluster (docs/formats/mirrors.md)."""
