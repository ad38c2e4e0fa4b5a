"""Volumes that share servers export over NFS."""
