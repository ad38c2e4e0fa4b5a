"""Volumes that gateways export over NVMe/TCP."""
