"""The verbs of `curve backup`."""
