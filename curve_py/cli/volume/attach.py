"""curve volume attach NAME."""

from __future__ import annotations

import mmap
from contextlib import nullcontext
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from curve_py.cli.chunkserver.names import check_attachable
from curve_py.cli.completion import Completes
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
from curve_py.cli.volume import encryption
from curve_py.cli.volume.fields import device_fields
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import InvalidError
from curve_py.linux.luks.passphrase import read_passphrase
from curve_py.linux.read_ahead import parse_read_ahead
from curve_py.local.agent import LocalAgent
from curve_py.local.exports.exports import Exports
from curve_py.local.node_access import attach_device
from curve_py.local.share_server import LocalShareServer
from curve_py.proto import agent_pb2 as pb


class DeviceChoice(StrEnum):
    """What --device-type takes."""

    AUTO = "auto"
    FUSE = "fuse"
    NBD = "nbd"
    UBLK = "ublk"


_FSTAB_OPTIONS = "_netdev,nofail,x-systemd.after=curve-agent.service,x-systemd.device-timeout=0"
_TYPES = {
    DeviceChoice.AUTO: pb.DEVICE_TYPE_UNSPECIFIED,
    DeviceChoice.FUSE: pb.DEVICE_TYPE_FUSE,
    DeviceChoice.NBD: pb.DEVICE_TYPE_NBD,
    DeviceChoice.UBLK: pb.DEVICE_TYPE_UBLK,
}


@verb(idle=[SHARED_SNAPSHOT])
def run(
    name: Annotated[str, Completes.VOLUME_OR_SNAPSHOT],
    device_type: Annotated[
        DeviceChoice, typer.Option(help="Kind of block device; see `curve node doctor`.")
    ] = DeviceChoice.AUTO,
    read_only: ReadOnlyOption = False,
    shared: SharedOption = False,
    steal: StealOption = False,
    migrate: MigrateOption = False,
    published: Annotated[
        bool,
        typer.Option("--published", help="Use this node's publication, also with an admin's key."),
    ] = False,
    persist: Annotated[
        bool,
        typer.Option(
            "--persist", help="Attach it at each boot, as /dev/curve/NAME, until detached."
        ),
    ] = False,
    partitions: Annotated[
        bool, typer.Option("--partitions", help="Show its partitions, or read its table again.")
    ] = False,
    read_ahead: Annotated[
        str | None,
        typer.Option(
            metavar="SIZE", help="How far the kernel reads ahead; 4MiB suits large files."
        ),
    ] = None,
    key_file: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="Decrypt it with this passphrase. A new volume is encrypted first."
        ),
    ] = None,
    raw: RawOption = False,
    dir: DirOption = None,  # noqa: A002
    json: JsonOption = False,
) -> None:
    """Make a volume a block device of this machine, and print the device.

    The node agent serves it, and is started if it does not run; it needs root. A snapshot
    VOLUME@NAME becomes a read-only device.
    """
    check_one_of(read_only=read_only, shared=shared, migrate=migrate)
    check_one_of(steal=steal, migrate=migrate)
    check_one_of(steal=steal, published=published)
    check_one_of(key_file=key_file, raw=raw)
    if key_file and (persist or partitions):
        raise InvalidError(
            "--persist and --partitions do not decrypt, because the agent never gets a passphrase.",
            "Attach it once with --key-file alone. Then use --raw --persist, and /etc/crypttab.",
        )
    read_ahead_bytes = None if read_ahead is None else parse_read_ahead(read_ahead)
    passphrase = read_passphrase(key_file) if key_file else None
    directory = ClusterDirectory(dir)
    directory.load()
    Exports(directory).release(name)
    options = ["--device-type", str(device_type)] if device_type is not DeviceChoice.AUTO else []
    chosen = {"--read-only": read_only, "--shared": shared, "--steal": steal, "--raw": raw}
    chosen |= {"--migrate": migrate, "--persist": persist, "--partitions": partitions}
    chosen |= {"--published": published}
    options += [option for option, is_given in chosen.items() if is_given]
    options += ["--key-file", str(key_file)] if key_file else []
    options += ["--read-ahead", read_ahead] if read_ahead else []
    local = LocalAgent(directory)
    with local.ensure("volume", "attach", name, *options) as agent:
        local.check_key(name)
        if not any(device.volume_name == name for device in agent.list().devices):
            check_attachable(directory, name)

        def attach() -> pb.Device:
            with LocalShareServer(directory).released(name, agent) if steal else nullcontext():
                return attach_device(
                    directory,
                    agent,
                    volume_name=name,
                    device_type=_TYPES[device_type],
                    read_only=read_only,
                    shared=shared,
                    steal=steal,
                    raw=raw or passphrase is not None,
                    migrate=migrate,
                    published=published,
                    persist=persist,
                    partitions=partitions,
                    read_ahead_bytes=read_ahead_bytes,
                )

        if passphrase:
            device, mapping = encryption.attach_and_open(
                directory,
                agent,
                name,
                passphrase,
                attach,
                exclusive=not (shared or read_only or migrate),
            )
            path = f"/dev/mapper/{mapping.name}"
            fields = device_fields(device) | {
                "device": path,
                "link": path,
                "size_bytes": mapping.size_bytes,
                "raw_device": device.device,
            }
        else:
            fields = device_fields(attach())
    output, link = Output(json), fields["persistent_link"]
    output.result({"device": fields}, link if persist else fields["device"])
    if read_ahead_bytes is not None:
        in_pages = read_ahead_bytes - read_ahead_bytes % mmap.PAGESIZE
        if fields["read_ahead_bytes"] != in_pages:
            output.note("The agent could not set the read-ahead. It needs a writable /sys.")
    if partitions:
        output.note(f"Partitions: {' '.join(fields['partitions']) or 'none'}")
    if persist:
        source = f"{link}-part1" if fields["partitions"] else link
        output.note(f"A line for /etc/fstab: {source} /MOUNT/POINT auto {_FSTAB_OPTIONS} 0 2")
