"""Moves of volumes to other pools."""
