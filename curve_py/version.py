"""The version of the running program. The builds read it here, and tools/release raises it."""

VERSION = "0.6.0"
UNREPORTED_VERSION = "0.1.0"  # of a server that names no version: the one release that does not
