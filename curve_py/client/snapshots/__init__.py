"""Snapshots, their schedules and their differences."""
