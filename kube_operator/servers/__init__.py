"""Everything that stops or replaces a server: one snapshot, one pure planner, one executor."""
