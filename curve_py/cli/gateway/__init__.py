"""Verbs of `curve gateway`: one file each."""
