"""The rows of `tools/bench/measure everyday`, which docs/reference/benchmarks.md defines."""
