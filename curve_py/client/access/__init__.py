"""Keys and security settings."""
