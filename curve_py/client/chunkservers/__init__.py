"""Drains, removals, maintenance and scrubs of chunkservers."""
