"""Models and stand-ins, for tests that start no server process."""
