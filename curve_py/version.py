"""The version of the running program. A test keeps it equal to the version in pyproject.toml."""

VERSION = "0.4.0"
UNREPORTED_VERSION = "0.1.0"  # of a server that names no version: the one release that does not
