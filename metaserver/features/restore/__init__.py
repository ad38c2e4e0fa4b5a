"""Restoring the metadata from a backup and the chunkservers."""
