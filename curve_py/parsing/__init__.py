"""Reads what people write: sizes, durations, lists, addresses, arguments and text files."""
