"""Decisions that the metaservers and their clients share. No module here does I/O."""
