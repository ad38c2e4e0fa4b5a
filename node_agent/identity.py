"""Which attachments are this agent's own, where several agents call their node the same, such as an
agent of `curve volume attach` beside that of the system. A copy of the directory has the same id,
and the metaservers refuse it (curve_py/service/instance.py).

Owns: the file `id` in the agent's directory, made once, and what `holder` of the agent's
attachments begins with, for the metaservers know agents by their node only. Loading blocks (disk).
"""

from __future__ import annotations

import os
import secrets
from dataclasses import dataclass
from pathlib import Path

from curve_py.base.files import write_durably
from curve_py.client import AttachmentInfo
from curve_py.rules.holders import is_exporter

_HOLDER_CHARACTERS_MAX = 128
_OLDER = "older"


@dataclass(frozen=True, slots=True)
class Identity:
    node_id: str
    agent_id: str
    is_older: bool  # its directory is older than ids, and so may its attachments be

    @property
    def holder(self) -> str:
        """The holder's name for a new attachment. Both programs and people read it."""
        text = f"agent {self.agent_id} pid {os.getpid()} on node {self.node_id}"
        return text[:_HOLDER_CHARACTERS_MAX]

    def is_of_node(self, attachment: AttachmentInfo) -> bool:
        """Made by this agent, or by another one that calls its node the same."""
        return attachment.node_id == self.node_id and not is_exporter(attachment.holder)

    def owns(self, attachment: AttachmentInfo) -> bool:
        if not self.is_of_node(attachment):
            return False
        if attachment.holder.startswith("agent "):
            return attachment.holder.startswith(f"agent {self.agent_id} ")
        return self.is_older


def load_identity(directory: Path, node_id: str) -> Identity:
    """Before anything else is made in the directory. Raises OSError."""
    path = directory / "id"
    if not path.exists():
        older = [_OLDER] if (directory / "records").exists() else []
        write_durably(path, " ".join([secrets.token_hex(8), *older]))
    agent_id, *rest = path.read_text().split()
    return Identity(node_id, agent_id, _OLDER in rest)
