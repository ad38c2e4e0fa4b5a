"""What each command reports, compared with the cluster and with the model."""
