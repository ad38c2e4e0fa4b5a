"""The cluster's state, health and I/O rates."""
