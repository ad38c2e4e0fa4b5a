"""Copysets, replica moves, and recovery after a loss."""
