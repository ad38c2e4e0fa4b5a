"""Runs the slow tests in parts, and keeps their results in the ledger (docs/development.md).

tools/test starts this package, and tools/test-stages.sh says what each stage does. The package
uses only the standard library, so that it works before anything is installed.
"""


class RefusedError(Exception):
    """The message names the cause and the remedy."""
