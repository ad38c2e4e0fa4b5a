"""`curve-share-server`: serves shares with NFS-Ganesha (docs/decisions/0021-shares.md)."""
