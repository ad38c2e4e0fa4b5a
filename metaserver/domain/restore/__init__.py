"""Rebuilds the state from a backup and the chunkservers; reconcile.py has the invariants."""
