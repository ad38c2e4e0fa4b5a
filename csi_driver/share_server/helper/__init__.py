"""The share server's helper process: the mount helper, with further commands for shares."""
