"""curve host."""
