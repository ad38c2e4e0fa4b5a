"""Stories of two clusters and a mirror: if health is OK, a promotion gives the right volumes."""
