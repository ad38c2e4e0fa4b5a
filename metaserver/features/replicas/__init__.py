"""Where replicas are: repair, balance and forced reconfiguration."""
