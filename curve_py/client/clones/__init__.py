"""Volumes that start with content: clones and imported images."""
