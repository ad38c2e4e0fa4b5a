"""Real node services: the agent, the CSI driver, gateways and share servers."""
