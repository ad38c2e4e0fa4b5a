"""The tasks that copy data into and out of the cluster, and their workers."""
