"""Encryption at rest by LUKS2, for the CSI driver and `curve volume attach`."""
