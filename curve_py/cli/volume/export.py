"""curve volume export NAME --nbd ADDRESS | --nvme ADDRESS | --vhost-user SOCKET."""

from __future__ import annotations

import contextlib
import shlex
import signal
import time
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli import repeat
from curve_py.cli.chunkserver.names import check_attachable
from curve_py.cli.completion import Completes
from curve_py.cli.nvme_options import (
    AllowHostOption,
    AnyHostOption,
    ControllerKeyOption,
    HostKeyOption,
    access_of,
)
from curve_py.cli.options import (
    SHARED_SNAPSHOT,
    DirOption,
    JsonOption,
    MigrateOption,
    RawOption,
    ReadOnlyOption,
    SharedOption,
    StealOption,
    check_one_of,
)
from curve_py.cli.output import Output
from curve_py.cli.verb import verb
from curve_py.cli.volume.guest_settings import libvirt_elements, qemu_options
from curve_py.client import AttachMode
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import (
    CurveError,
    InvalidError,
    NotFoundError,
    UnavailableError,
)
from curve_py.local.exports.exports import (
    Export,
    export_fields,
    parse_nbd_address,
    parse_nvme_address,
    parse_socket_path,
)
from curve_py.local.exports.vhost_user_exports import Started, VhostUserExports
from curve_py.local.exports.vhost_user_record import VhostUserRecord
from curve_py.parsing.user_files import expand_home
from curve_py.records.nvme import NvmeAccess, connect_command
from curve_py.records.snapshots import is_snapshot_name


@verb(repeatable=True, idle=[SHARED_SNAPSHOT])
def run(
    name: Annotated[str, Completes.VOLUME_OR_SNAPSHOT],
    nbd: Annotated[
        str, typer.Option("--nbd", metavar="ADDRESS", help="NBD at unix:PATH or tcp:HOST:PORT.")
    ] = "",
    nvme: Annotated[
        str, typer.Option("--nvme", metavar="ADDRESS", help="NVMe/TCP at tcp:HOST:PORT.")
    ] = "",
    vhost_user: Annotated[
        str, typer.Option(metavar="SOCKET", help="vhost-user-blk at this path, for QEMU.")
    ] = "",
    socket_owner: Annotated[
        str,
        typer.Option(
            metavar="USER:GROUP", help="The socket's owner. Root's default: libvirt's user."
        ),
    ] = "",
    persist: Annotated[
        bool,
        typer.Option("--persist", help="systemd restarts the vhost-user export, also at boot."),
    ] = False,
    allow_host: AllowHostOption = None,
    any_host: AnyHostOption = False,
    host_key: HostKeyOption = None,
    controller_key: ControllerKeyOption = None,
    read_only: ReadOnlyOption = False,
    shared: SharedOption = False,
    migrate: MigrateOption = False,
    foreground: Annotated[
        bool, typer.Option("--foreground", help="Keep running; Ctrl-C ends the export.")
    ] = False,
    metrics: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="Port of /metrics for a new process.")
    ] = "",
    steal: StealOption = False,
    raw: RawOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Export a volume over NBD, NVMe/TCP or vhost-user, from a process of its own.

    Volumes at one address share a process, and clients choose among them by name or NQN. Unless it
    is on a loopback address or a unix socket, an export needs --allow-any-host, or with NVMe/TCP
    --allow-host. A snapshot VOLUME@NAME is exported read-only.

    A vhost-user export keeps the volume until it is unexported. If its process has died, the same
    command restarts it, and the guest goes on.
    """
    if sum(map(bool, (nbd, nvme, vhost_user))) != 1:
        raise typer.BadParameter(
            "Give either --nbd ADDRESS, --nvme ADDRESS or --vhost-user SOCKET."
        )
    if not nvme and (allow_host or host_key or controller_key or (any_host and vhost_user)):
        raise InvalidError(
            f"{'NBD' if nbd else 'vhost-user'} has no named hosts or keys.",
            "Use --nvme, or leave those options out.",
        )
    if not vhost_user and (persist or socket_owner):
        raise InvalidError("--persist and --socket-owner need --vhost-user.", "Leave them out.")
    check_one_of(persist=persist, foreground=foreground)
    check_one_of(read_only=read_only, shared=shared, migrate=migrate)
    check_one_of(steal=steal, migrate=migrate)
    mode = AttachMode.EXCLUSIVE
    if read_only or is_snapshot_name(name):
        mode = AttachMode.READ_ONLY
    elif shared:
        mode = AttachMode.SHARED
    directory = ClusterDirectory(dir)
    directory.load()
    exports, output = VhostUserExports(directory), Output(json)
    if vhost_user:
        path = parse_socket_path(vhost_user)
        wanted = VhostUserRecord(name, path, str(mode), socket_owner, metrics)
        before = []
        with contextlib.suppress(CurveError):  # another export's trouble must not stop this one
            before = exports.list()
        started = exports.start(wanted, steal=steal, raw=raw, migrate=migrate, persist=persist)
        changed = not any(
            (e.address, e.pid) == (started.export.address, started.export.pid) for e in before
        )
        _print_vhost_user(output, started, path, changed)
        if foreground:
            _stay(exports, started.export, output)
        return
    address = parse_nvme_address(nvme) if nvme else parse_nbd_address(nbd)
    access = access_of(allow_host, any_host, host_key, controller_key)
    options = _options_of(access, host_key, controller_key, raw)
    check_attachable(directory, name)
    make = partial(
        exports.add,
        name,
        address,
        str(mode),
        metrics,
        nvme=bool(nvme),
        access=access,
        steal=steal,
        raw=raw,
        options=options,
        migrate=migrate,
    )

    def find() -> tuple[Export, list[str]] | None:
        own = (e for e in exports.list() if e.volume == name and not e.fenced)
        return next(((each, []) for each in own if _is_at(each, address)), None)

    def traits(found: tuple[Export, list[str]]) -> repeat.Traits:
        export = found[0]
        return {
            "protocol": ("NVMe/TCP" if export.nqn else "NBD", "NVMe/TCP" if nvme else "NBD"),
            "mode": (export.mode, str(mode)),
            "options": (export.options, options),
            "having these keys": (not host_key or exports.admits(export, access), True),
            "port of /metrics": _metrics_ports(exports, export, metrics),
        }

    (export, fenced), changed = repeat.create(
        f"The export of '{name}'", make, find, traits, remedy="See: curve volume unexport"
    )
    output.result(
        {"export": export_fields(export), "fenced": fenced, "changed": changed},
        *_summary(export, fenced),
        *_how_to_connect(export, bool(host_key), bool(controller_key)),
    )
    if foreground:
        _stay(exports, export, output)


def _is_at(export: Export, address: str) -> bool:
    """Port 0 stands for any."""
    host, _, port = address.rpartition(":")
    return export.address == address or (port == "0" and export.address.startswith(f"{host}:"))


def _metrics_ports(
    exports: VhostUserExports, export: Export, metrics: str
) -> tuple[str, str | None]:
    """The option is only for a new process, so it says nothing about one with other volumes."""
    present, wanted = (each.rpartition(":")[2] for each in (export.http_address, metrics))
    if wanted in ("", "0") or sum(each.pid == export.pid for each in exports.list()) > 1:
        return present, None
    return present, wanted


def _summary(export: Export, fenced: list[str]) -> list[str]:
    return [
        f"Volume '{export.volume}' is exported at {export.uri} by process {export.pid}.",
        *(f"It was taken from {holder}, who is fenced." for holder in fenced),
    ]


def _print_vhost_user(output: Output, started: Started, path: str, changed: bool) -> None:
    qemu, libvirt = qemu_options(path), libvirt_elements(path)
    output.result(
        {
            "export": export_fields(started.export),
            "fenced": started.fenced,
            "unit": started.unit,
            "qemu": shlex.split(" ".join(qemu)),
            "libvirt": "\n".join(libvirt),
            "changed": changed,
        },
        *_summary(started.export, started.fenced),
        f"systemd keeps it running as {started.unit}."
        if started.unit
        else "If that process dies, repeat this command. With --persist, systemd restarts it.",
        "Give QEMU these options, with the guest's memory in place of 2G:",
        *(f"  {line} \\" for line in qemu[:-1]),
        f"  {qemu[-1]}",
        "Or give libvirt's domain this memory, and among its devices this disk:",
        *(f"  {line}" for line in libvirt),
    )


def _options_of(
    access: NvmeAccess, host_key: Path | None, controller_key: Path | None, raw: bool
) -> str:
    """The options that give the same access again, from any directory."""
    words = [f"--allow-host={host.nqn}" for host in access.hosts]
    if access.any_host:
        words.append("--allow-any-host")
    for option, path in (("--host-key", host_key), ("--controller-key", controller_key)):
        if path:
            words.append(f"{option}={expand_home(path).absolute()}")
    if raw:
        words.append("--raw")
    return shlex.join(words)


def _how_to_connect(export: Export, key: bool, controller_key: bool) -> list[str]:
    if not export.nqn:
        return []
    command = connect_command(export.address, export.nqn, key=key, controller_key=controller_key)
    return ["Connect a host with:", f"  {command}"]


def _stay(exports: VhostUserExports, own: Export, output: Output) -> None:
    """Another export of the volume may have the guest after a migration, so it is left alone."""
    name, stopping = own.volume, False

    def stop(*_: object) -> None:
        nonlocal stopping
        stopping = True

    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, stop)
    output.note("Interrupt to end the export.")
    while not stopping:
        time.sleep(0.5)
        if not any((e.volume, e.address) == (name, own.address) for e in exports.list()):
            raise UnavailableError(f"The export of volume '{name}' has ended.")
    try:
        exports.remove(name, own.address, force=True)
    except NotFoundError:
        return
