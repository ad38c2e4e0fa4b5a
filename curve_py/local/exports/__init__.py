"""Starts, finds, changes and ends the exports of this machine, for any cluster.

The exporter processes themselves are in curve_py/programs/exporter.
"""
