"""Projects: tenants that own the names which begin with their own, in any number of pools."""
