"""Verbs of `curve share`: one file each."""
