"""Keeps the imports of earlier releases working. The rules are in curve_py/rules/health."""

from curve_py.rules.health.findings import CODES, Finding, HealthReport, Severity

__all__ = ["CODES", "Finding", "HealthReport", "Severity"]
