"""Curve's volume driver for OpenStack Cinder (docs/guides/openstack.md).

The package runs in Cinder's Python, so it imports nothing of Curve. Only driver.py and
failures.py import Cinder.
"""

__version__ = "0.7.0"
