"""The real Cinder and Keystone on loopback. The files in programs/ run in OpenStack's Python."""
