"""The services that are clients of the cluster: the gateway, the worker and the exporter."""
