"""The processes that hold attachments for other programs: the NBD exporter and the map feed."""
