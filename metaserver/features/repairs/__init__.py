"""Repairs of file systems: the consent, the snapshot before the checker, and the result."""
