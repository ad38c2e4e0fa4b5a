"""One folder for each feature. ARCHITECTURE.md says which may use which."""
