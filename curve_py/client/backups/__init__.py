"""Backups of snapshots and of the metadata, and restores."""
