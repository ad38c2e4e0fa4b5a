"""The verbs of `curve metadata`."""
