"""Volumes that branch from other content: clones, rollbacks and loads."""
