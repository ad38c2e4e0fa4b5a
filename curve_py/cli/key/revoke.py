"""curve key revoke NAME."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict
from typing import Annotated

import typer

from curve_py.base.command_text import command_text
from curve_py.cli import repeat
from curve_py.cli.backup.options import order_lines
from curve_py.cli.completion import Completes
from curve_py.cli.options import AnyDirOption, JsonOption
from curve_py.cli.output import Output
from curve_py.cli.verb import NamesArgument, for_each, verb
from curve_py.client import Cluster, KeyInfo

_KEY_NAME = repeat.NameForm("[A-Za-z0-9][A-Za-z0-9._:@/%+-]{0,319}")  # a join token has "+"
_NAMED_MAX = 20


@verb(repeatable=True)
def run(
    names: Annotated[NamesArgument, Completes.KEY, _KEY_NAME],
    forget: Annotated[
        bool,
        typer.Option("--forget", help="Also drop the name, so that its service can enrol again."),
    ] = False,
    adopt: Annotated[
        bool,
        typer.Option("--adopt", help="Take over its backups, as when a service gets a new key."),
    ] = False,
    dir: AnyDirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Revoke a key with its tokens, or a join token.

    Programs that have attached volumes with the key get I/O errors. The schedules and backups that
    it has ordered send no more data, until `curve backup adopt`.
    """

    def revoke(name: str) -> None:
        with Cluster.connect(dir) as cluster, repeat.unless_gone(Output(json), {"key": None}):
            # A key that revokes itself could not ask afterwards.
            valid = {key.name: key for key in cluster.keys().list() if not key.revoked_at_ms}
            made = _keys_made_by(valid.values(), name)
            key = cluster.keys().revoke(name, forget=forget, adopt=adopt)
            output = Output(json)
            lines = [
                f"The join token '{name}' is revoked."
                if key.expires_at_ms
                else f"Key '{name}' is revoked, and its attachments are fenced.",
                *order_lines(key.backups),
            ]
            if any(each.paused for each in key.backups.orders):
                lines.append(
                    command_text(
                        "To resume its paused backups, run: curve backup adopt --key {}", name
                    )
                )
            if not all(each.paused for each in key.backups.orders):
                lines.append(
                    "The backups that go on have no recorded owner, so this key may have ordered "
                    "them. Remove those that you do not trust, and run: "
                    "curve backup adopt --unowned"
                )
            output.result({"key": asdict(key), "changed": forget or name in valid}, *lines)
            if made:
                output.note(f"The keys that it has made stay valid: {made}.")

    for_each(names, revoke, as_json=json)


def _keys_made_by(valid: Iterable[KeyInfo], name: str) -> str:
    names = [key.name for key in valid if key.made_by == name and not key.expires_at_ms]
    text = ", ".join(names[:_NAMED_MAX])
    return f"{text}, and more" if len(names) > _NAMED_MAX else text
