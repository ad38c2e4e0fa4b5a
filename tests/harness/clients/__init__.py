"""Clients for the protocols and interfaces that Curve serves."""
