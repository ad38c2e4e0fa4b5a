"""The status, activity and metrics of the whole cluster."""
