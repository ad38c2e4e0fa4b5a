"""Verbs of `curve project`: one file each."""
