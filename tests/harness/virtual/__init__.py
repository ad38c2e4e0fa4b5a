"""Runs the control plane without real time, sockets or chance (docs/development.md)."""
