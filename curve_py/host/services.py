"""Installs the services of a host: their user, secret, settings and units, and their first start.

Invariant (R1): a flag that initializes a server is given to one child process, which dies with this
one. It is never written to a file. Below another root than /, the services belong to the caller,
and systemd is left alone. Blocks.
"""

from __future__ import annotations

import grp
import json
import os
import pwd
import re
import shutil
import subprocess
import tempfile
from collections.abc import Mapping
from importlib import resources
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.access.files import write_file
from curve_py.access.key import Key
from curve_py.access.keyring import Keyring
from curve_py.base import clock
from curve_py.base.files import sync_folder, write_durably
from curve_py.client.discovery.host_layout import Layout
from curve_py.errors import ConfigError, CurveTimeoutError, UnavailableError, UnsupportedError
from curve_py.linux import io_uring
from curve_py.linux.programs import find_program, run_program
from curve_py.local.processes import clean_environment, console_script

USER = "curve"
_STOP_SECONDS = 30
_TARGET = "curve-volumes.target"
# The files of curve_py/host/system: where each is installed, and its mode.
_SYSTEM_FILES = {
    "needrestart.conf": ("etc/needrestart/conf.d/curve.conf", 0o644),
    "curve-fstab": ("etc/systemd/system-generators/curve-fstab", 0o755),
    "curve-volumes": ("etc/systemd/system-generators/curve-volumes", 0o755),
}


def kind_of(service: str) -> str:
    return re.sub(r"@.*|-\d+$", "", service)


def unit_name(service: str) -> str:
    return f"curve-{re.sub(r'^chunkserver-', 'chunkserver@', service)}.service"


def unit_word(path: Path | str) -> str:
    """A path as one word of a unit's setting."""
    text = str(path).replace("%", "%%")
    return f'"{text}"' if re.search(r"[\s']", text) else text


class Services:
    def __init__(self, layout: Layout, *, start: bool) -> None:
        self._layout = layout
        self.uses_systemd = start and layout.is_system

    def check_host(self) -> None:
        """Raises CurveError if the services could not be installed. Changes nothing."""
        find_program("setpriv")
        if not self._layout.is_system:
            return
        if os.geteuid() != 0:
            raise ConfigError("Only root can change a host.", "Repeat the command with sudo.")
        if self.uses_systemd and not os.path.isdir("/run/systemd/system"):
            raise UnsupportedError(
                "systemd does not run on this host, so the services cannot be started.",
                "With --no-start, the command prepares everything and prints what your own "
                "supervisor must run. For a trial on one machine, use `curve up`.",
            )
        program = console_script("curve")
        if not _runs_unprivileged(program, "--version"):
            raise ConfigError(
                f"The services run as the user {USER}, who cannot run {program}.",
                "Install Curve and its Python where all users can read them, as in /opt/curve.",
            )

    def check_io_uring(self) -> None:
        """Root may have an io_uring where the servers may not. Raises UnsupportedError."""
        if self._layout.is_system and io_uring.is_denied_to(_group_ids()):
            raise UnsupportedError(
                f"The servers run as the user {USER}, to whom kernel.io_uring_disabled denies "
                "io_uring.",
                f"Set kernel.io_uring_group to the id of the group {USER}, or allow io_uring to "
                f"all users. {io_uring.ENABLE}",
            )

    def check_reachable(self, directory: Path) -> None:
        if self._layout.is_system and not _runs_unprivileged("test", "-d", str(directory)):
            raise ConfigError(
                f"The services run as the user {USER}, who cannot reach {directory}.",
                "Use a directory whose parents all users may enter, as below /srv.",
            )

    def create_user(self) -> None:
        if self._layout.is_system and not _user_exists():
            group = f"--gid={USER}" if _group_ids() else "--user-group"
            options = ["--system", group, "--shell", "/usr/sbin/nologin"]
            run_program("useradd", *options, "--home-dir", self._layout.data_dir, USER)

    def own_directory(self, path: Path) -> None:
        path.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._give(path)

    def own_files(self, directory: Path) -> None:
        """The user may have had another id before the operating system was installed again."""
        for path in (directory, *directory.iterdir()):
            if path.name != "lost+found":
                self._give(path)

    def write_credential(self, held: Keyring | Key) -> None:
        """The secret file is a link into the state directory. The servers can store their updates
        beside the file there, which they cannot in /etc, and every program finds them by the link.
        """
        link, file = self._layout.secret_file, self._layout.state_dir / "secret"
        present = Credential.load(link).held() if link.exists() else None
        generation = held.generation if isinstance(held, Keyring) else None
        is_older = (
            generation is not None
            and isinstance(present, Keyring)
            and generation < present.generation
        )
        if present == held or is_older:
            return
        write_file(file, held, self._owner(), bare=generation == 0)
        fresh = link.with_suffix(".new")
        fresh.unlink(missing_ok=True)
        fresh.symlink_to(file)
        fresh.replace(link)
        sync_folder(link.parent)

    def write_key(self, service: str, key: Key) -> None:
        write_file(self._layout.key_file(service), key, self._owner())

    def write_settings(self, service: str, keys: Mapping[str, object], tables: str = "") -> None:
        lines = [
            f"{key} = {json.dumps(value, default=str, ensure_ascii=False)}\n"
            for key, value in {"secret_file": self._layout.secret_file, **keys}.items()
        ]
        write_durably(self._layout.settings_file(service), "".join(lines) + tables)

    def write_units(self) -> None:
        """Also those of the optional services, which stay disabled, and _SYSTEM_FILES."""
        self._layout.units_dir.mkdir(parents=True, exist_ok=True)
        for unit in (resources.files("curve_py.host") / "units").iterdir():
            text = re.sub(r"/(opt|etc|var/lib)/curve/\S+", self._installed_path, unit.read_text())
            write_durably(self._layout.units_dir / unit.name, text)
        for name, (place, mode) in _SYSTEM_FILES.items():
            path = self._layout.root / place
            path.parent.mkdir(parents=True, exist_ok=True)
            write_durably(path, (resources.files("curve_py.host") / "system" / name).read_text())
            path.chmod(mode)
        self._change_apparmor_rule("add")

    def write_drop_in(self, service: str, content: str) -> None:
        folder = self._layout.units_dir / f"{unit_name(service)}.d"
        folder.mkdir(exist_ok=True)
        write_durably(folder / "disk.conf", content)

    def command(self, service: str) -> list[str]:
        """Runs the service in the foreground, with the user that its unit has."""
        return [*self._setpriv(service), *self._program(service)]

    def initialize(self, service: str, flag: str, result: Path, seconds: float) -> None:
        """Runs the service with `flag` until it has created `result`. Raises CurveError."""
        if result.exists():
            return
        command = [*(self._setpriv(service) or ["setpriv"]), "--pdeathsig=KILL"]
        # No signal comes if this process has died before setpriv has asked for it.
        command += ["sh", "-c", f'[ "$PPID" = {os.getpid()} ] && exec "$@"', "sh"]
        with tempfile.TemporaryFile("w+", errors="replace") as log:
            child = subprocess.Popen(
                [*command, *self._program(service), flag],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd="/",
                env=clean_environment(),
            )
            try:
                clock.poll(lambda: result.exists() or child.poll() is not None, seconds, 0.05)
                has_exited = child.poll() is not None
            finally:
                _stop(child)
            if result.exists():
                return
            log.seek(0)
            said = " ".join(log.read().splitlines()[-2:])
        remedy = "Remove the cause, and repeat the command."
        if has_exited:
            raise UnavailableError(f"The first start of {service} failed: {said}", remedy)
        raise CurveTimeoutError(
            f"The first start of {service} did not finish within {seconds:g} s: {said}", remedy
        )

    def start(self, service: str) -> None:
        """Starts it now and at each boot, if systemd is used. A running service is left alone."""
        if self.uses_systemd:
            run_program("systemctl", "enable", "--now", unit_name(service))

    def restart(self, *services: str) -> None:
        """Starts them also if they have failed. The agent keeps its devices."""
        if self.uses_systemd and services:
            run_program("systemctl", "reload-or-restart", *map(unit_name, services))

    def is_active(self, service: str) -> bool:
        return self._systemd_says("is-active", service)

    def is_enabled(self, service: str) -> bool:
        return self._systemd_says("is-enabled", service)

    def remove(self, service: str) -> None:
        """Stops it for good, and deletes its settings last."""
        self.disable(service)
        shutil.rmtree(self._layout.units_dir / f"{unit_name(service)}.d", ignore_errors=True)
        self._layout.settings_file(service).unlink(missing_ok=True)
        sync_folder(self._layout.settings_dir)

    def disable(self, service: str) -> None:
        if self.is_enabled(service):
            run_program("systemctl", "disable", unit_name(service))
        if self.uses_systemd:  # this fails for a unit that does not exist
            run_program("systemctl", "stop", unit_name(service), check=self.is_active(service))

    def remove_units(self) -> None:
        if self.uses_systemd:  # the target last, because an interrupted wait starts it
            for verb in ("stop", "reset-failed"):
                run_program("systemctl", verb, unit_name("volumes-wait"), check=False)
            run_program("systemctl", "stop", _TARGET, check=False)
        (self._layout.units_dir / _TARGET).unlink(missing_ok=True)
        for unit in self._layout.units_dir.glob("curve-*.service"):
            unit.unlink()
        for folder in self._layout.units_dir.glob("curve-*.service.d"):
            shutil.rmtree(folder)
        for place, _ in _SYSTEM_FILES.values():
            (self._layout.root / place).unlink(missing_ok=True)
        self._change_apparmor_rule("remove")
        if self.uses_systemd:
            run_program("systemctl", "daemon-reload")

    def _change_apparmor_rule(self, verb: str) -> None:
        script = resources.files("curve_py.host") / "system" / "curve-apparmor"
        run_program("sh", str(script), verb, "curve", self._layout.root)

    def _systemd_says(self, question: str, service: str) -> bool:
        command = ("systemctl", question, "--quiet", unit_name(service))
        return self.uses_systemd and run_program(*command, check=False).returncode == 0

    def _program(self, service: str) -> list[str]:
        program = console_script(f"curve-{kind_of(service)}")
        own = {"agent": self._layout.agent_dir, "share-server": self._layout.share_server_dir}
        state = own.get(service, self._layout.state_dir)
        settings = self._layout.settings_file(service)
        return ["env", f"STATE_DIRECTORY={state}", program, "--config", str(settings)]

    def _setpriv(self, service: str) -> list[str]:
        if service in ("agent", "share-server") or not self._layout.is_system:
            return []
        groups = (
            "--clear-groups"
            if kind_of(service) != "chunkserver"
            else f"--groups={grp.getgrnam('disk').gr_gid}"
        )
        return ["setpriv", f"--reuid={USER}", f"--regid={pwd.getpwnam(USER).pw_gid}", groups]

    def _installed_path(self, found: re.Match[str]) -> str:
        if found[1] == "opt":
            return unit_word(Path(console_script("curve")).with_name(Path(found[0]).name))
        return unit_word(self._layout.root / found[0][1:]).replace("-%%i", "-%i")

    def _owner(self) -> int:
        return pwd.getpwnam(USER).pw_uid if self._layout.is_system else -1

    def _give(self, path: Path) -> None:
        if self._layout.is_system:
            user = pwd.getpwnam(USER)
            os.chown(path, user.pw_uid, user.pw_gid, follow_symlinks=False)


def _user_exists() -> bool:
    try:
        pwd.getpwnam(USER)
    except KeyError:
        return False
    return True


def _group_ids() -> list[int]:
    """Those of the services' user, who may have yet to be created."""
    if _user_exists():
        return os.getgrouplist(USER, pwd.getpwnam(USER).pw_gid)
    try:
        return [grp.getgrnam(USER).gr_gid]
    except KeyError:
        return []


def _runs_unprivileged(*command: str) -> bool:
    user = pwd.getpwnam(USER if _user_exists() else "nobody")
    ids = [f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups"]
    # setpriv still has root's capabilities when it executes a program, and env has not.
    return run_program("setpriv", *ids, "env", *command, check=False).returncode == 0


def _stop(child: subprocess.Popen[bytes]) -> None:
    child.terminate()
    try:
        child.wait(_STOP_SECONDS)
    except subprocess.TimeoutExpired:
        child.kill()
        child.wait()
