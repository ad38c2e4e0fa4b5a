"""The version of the running program. A test keeps it equal to the version in pyproject.toml."""

VERSION = "0.2.0"
