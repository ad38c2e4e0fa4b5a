"""Creating, growing and deleting pools."""
