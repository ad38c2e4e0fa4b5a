"""Policies, and the list of how well each volume is protected."""
