"""Locality beside locality off. docs/reference/benchmarks.md defines the rows."""
