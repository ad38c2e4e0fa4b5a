"""Moves servers off nodes that go away with their disks (docs/decisions/0038)."""
