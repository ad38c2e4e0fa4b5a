"""`curve-gateway`: exports volumes over NVMe/TCP as the metaservers tell it."""
