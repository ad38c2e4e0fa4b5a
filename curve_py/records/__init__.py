"""The cluster's answers as plain values, and their conversion from protocol messages.

Sizes are in bytes and times in milliseconds. No module here does I/O.
"""
