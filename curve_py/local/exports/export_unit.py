"""The instance of curve-export@.service that keeps one vhost-user export running.

The instance finds the export's record by a link in /etc/curve. An export is persistent while that
link leads to its record. Blocks.
"""

from __future__ import annotations

import contextlib
import os
import re
from pathlib import Path

from curve_py.base.command_text import command_text
from curve_py.base.files import sync_folder
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import ConfigError, CurveError, UnavailableError, UnsupportedError
from curve_py.linux.programs import run_program
from curve_py.local.exports.exports import Exports
from curve_py.local.exports.vhost_user_record import VhostUserRecord, directory_of
from curve_py.proto.meta_pb2 import ATTACH_MODE_EXCLUSIVE

_TEMPLATE = "curve-export@.service"
_LINKS = "export-*.json"
_ASK_SECONDS = 6.0  # long enough for an election


def persistent_records(layout: Layout) -> list[Path]:
    return sorted(link for link in layout.settings_dir.glob(_LINKS) if link.exists())


def export_services(layout: Layout) -> dict[str, Path]:
    """The records of the persistent exports, by service name: export@INSTANCE."""
    return {link.stem.replace("-", "@", 1): link.resolve() for link in persistent_records(layout)}


def refusal_of(record_file: Path) -> str:
    """Returns why the export's process refuses its guest, or ""."""
    with contextlib.suppress(CurveError, OSError):
        exports = Exports(directory_of(record_file))
        return exports.refusal(exports.name_of(VhostUserRecord.load(record_file).address))
    return ""


def restart_obstacle(record_file: Path) -> str:
    """Returns why a restart now could cost the guest its disk, or "".

    It asks with the export's own key and metaservers, as the next process would.
    """
    try:
        record = VhostUserRecord.load(record_file)
        with record.connect(directory_of(record_file)) as cluster:
            found = record.find_attachment(cluster.client, _ASK_SECONDS)
        if found is None:
            raise record.loss()
    except (CurveError, OSError) as error:
        return f"It could not start again. {error}"
    volume = found[0]
    if sum(each.mode == ATTACH_MODE_EXCLUSIVE for each in volume.attachments) > 1:
        return f"Volume '{volume.name}' is in a live migration. Finish it, and repeat the command."
    return ""


def check_units_work() -> None:
    """Raises CurveError."""
    if not (Layout().is_system and os.path.isdir("/run/systemd/system")):
        raise UnsupportedError(
            "--persist needs systemd, which does not run on this host.",
            "Leave it out, and repeat the command whenever the export's process has died.",
        )
    if os.geteuid() != 0:
        raise ConfigError("--persist needs root.", "Repeat the command with sudo.")
    if run_program("systemctl", "cat", _TEMPLATE, check=False).returncode:
        raise ConfigError(
            f"--persist needs the unit {_TEMPLATE}, which this host lacks.",
            "Install Curve's package, or run `curve join`.",
        )


class ExportUnit:
    def __init__(self, volume: str, record_file: Path) -> None:
        # The file's name ends with a hash of the socket, and a volume may have several sockets.
        instance = f"{re.sub(r'[^A-Za-z0-9_.-]', '_', volume)[:100]}-{record_file.stem[-6:]}"
        self.name = _TEMPLATE.replace("@", f"@{instance}")
        self._link = Layout().settings_dir / _LINKS.replace("*", instance)
        self._record_file = record_file.resolve()

    @property
    def is_installed(self) -> bool:
        return Path(os.path.realpath(self._link)) == self._record_file

    def start(self) -> None:
        """Returns when the export serves, or refuses its guest. Raises CurveError."""
        if not self.is_installed:
            self._link.parent.mkdir(exist_ok=True)
            self._link.unlink(missing_ok=True)
            self._link.symlink_to(self._record_file)
            sync_folder(self._link.parent)
        run_program("systemctl", "enable", self.name)
        try:
            run_program("systemctl", "start", self.name)
        except CurveError:
            raise UnavailableError(
                f"{self.name} did not start.", command_text("See: journalctl -u {}", self.name)
            ) from None

    def stop(self) -> None:
        if self.is_installed:
            run_program("systemctl", "stop", self.name)

    def remove(self) -> None:
        if self.is_installed:
            run_program("systemctl", "disable", "--now", self.name)
            run_program("systemctl", "reset-failed", self.name, check=False)
            self._link.unlink()
