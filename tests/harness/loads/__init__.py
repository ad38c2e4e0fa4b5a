"""Loads that verify their data."""
