"""Runs transfers, in a worker or in a client that imports a local file."""
