"""The tasks that back up and load volumes."""
