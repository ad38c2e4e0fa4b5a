"""curve feature: storage formats that all servers must agree to."""
