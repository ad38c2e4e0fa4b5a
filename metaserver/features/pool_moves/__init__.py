"""Moves of volumes to other pools, while they are in use (R27)."""
