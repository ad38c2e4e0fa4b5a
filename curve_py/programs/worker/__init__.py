"""The worker: the process that carries out the backups and loads of a cluster."""
