"""Nodes of a Proxmox cluster, as far as a storage plug-in sees them."""
