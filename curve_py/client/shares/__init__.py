"""File systems that many nodes mount over NFS."""
