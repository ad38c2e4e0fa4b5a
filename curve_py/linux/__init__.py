"""Interfaces of a Linux host: block devices, their drivers, and administration programs."""
