"""The creation, inspection, change and deletion of volumes."""
