"""The verbs of `curve bench`: options and tables. curve_py.bench takes the measurements."""
