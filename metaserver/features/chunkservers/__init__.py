"""Registering, hearing, draining, inspecting and removing chunkservers."""
