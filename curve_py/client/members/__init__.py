"""The list of metaservers, and the features that the servers have agreed on."""
