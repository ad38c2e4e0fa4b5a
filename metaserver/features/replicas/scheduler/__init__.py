"""Decides which replicas move and which lead. Pure; planning.py is its entry."""
