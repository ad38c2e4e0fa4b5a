"""A cluster whose services run as processes on this machine, as `curve up` creates it.

The command line, the benchmarks and the tests all use this package. It does not import the command
line and never prints.
"""
