"""Snapshots, their schedules, and copies of popular images."""
