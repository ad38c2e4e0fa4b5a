"""NVMe/TCP gateways and their exports."""
