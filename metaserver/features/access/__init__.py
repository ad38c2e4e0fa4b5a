"""Keys, security settings, and how hosts and Pods get credentials."""
