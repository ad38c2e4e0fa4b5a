"""Policies, which give schedules to the volumes that they select, and the protection list."""
