"""Prints what a command with --accept-loss may lose."""

from __future__ import annotations

from curve_py.cli.output import Output
from curve_py.client import Loss


def note_loss(output: Output, loss: Loss) -> None:
    if lines := loss.lines():
        output.note("These may lose acknowledged writes, so --accept-loss ends their attachments.")
        for line in lines:
            output.note(line)
