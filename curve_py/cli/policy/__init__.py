"""The verbs of `curve policy`, and `curve protection`."""
