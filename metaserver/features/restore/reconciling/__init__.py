"""Turns a stale backup into the present state. Pure; reconcile.py is its entry."""
