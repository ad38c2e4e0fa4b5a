"""The Kubernetes test bed, and what tests do on it."""
