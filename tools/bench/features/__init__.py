"""Benchmarks of single features of Curve, for its developers. tools/bench/measure runs them.

They build on the engine of `curve bench` (curve_py/bench), and are not installed.
"""
