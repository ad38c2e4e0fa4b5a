"""The verbs of `curve repository`."""
