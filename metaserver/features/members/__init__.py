"""The metaservers themselves."""
