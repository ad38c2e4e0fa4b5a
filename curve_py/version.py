"""The version of the running program.

It is read once, at import, so a server keeps reporting its own version after the package on disk
has been upgraded.
"""

import importlib.metadata

VERSION = importlib.metadata.version("curve")
