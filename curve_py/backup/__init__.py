"""Backup repositories in S3 or in a directory (docs/formats/backups.md). They need no cluster."""
