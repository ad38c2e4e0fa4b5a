"""Shares and their directories as CSI volumes (docs/decisions/0021-shares.md)."""
