"""The sources from which volumes are loaded: disk images, backups and snapshots."""
