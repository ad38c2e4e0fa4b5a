"""A cluster as it is after a year, beside a fresh one (docs/reference/benchmarks.md)."""
