"""Named repositories."""
