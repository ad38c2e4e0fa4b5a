"""Copies data into and out of volumes, for the worker and for the import of a local file.

This code does not import the library. It receives a client as an argument.
"""
