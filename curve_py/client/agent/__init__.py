"""The client of the node agent's control interface (docs/reference/agent.md)."""

from curve_py.client.agent.api import AgentClient
from curve_py.client.agent.async_api import AsyncAgentClient

__all__ = ["AgentClient", "AsyncAgentClient"]
