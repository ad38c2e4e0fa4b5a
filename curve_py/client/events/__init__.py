"""The cluster's record of events."""
