"""Commands and prepared states for tests of the metaserver's state machine."""
