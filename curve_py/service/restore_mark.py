"""The file that a metaserver keeps in its directory from --restore until its state is restored.

While the file is there, the metaserver never founds a cluster, even after a restart.
"""

RESTORE_MARK = "awaiting-restore"
