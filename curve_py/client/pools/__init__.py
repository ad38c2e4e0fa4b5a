"""Pools and their settings."""
