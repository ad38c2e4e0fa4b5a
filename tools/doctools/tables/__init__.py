"""One module for each reference page. Its `blocks()` returns the generated texts by name."""
