"""Creating, resizing, renaming and deleting volumes."""
