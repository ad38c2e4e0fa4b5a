"""The findings about I/O that waits, and about chunkservers that work badly. Does no I/O."""

from __future__ import annotations

from collections.abc import Iterator

from curve_py.client.findings import HUNG_REQUEST_SECONDS, Finding, finding
from curve_py.proto import meta_pb2 as pb
from curve_py.types import copyset_text, uuid_text

_CHECK_LINK = (
    "Check the MTU, packet loss and firewalls between {}, for example with `ping -s 9000`."
)
_RETURNS = "Leadership returns by itself within ten minutes of the repair."


def stall_findings(status: pb.ClusterStatus) -> Iterator[Finding]:
    stores = {each.store_id: each for each in status.chunkservers}
    for each in status.stalls:
        seconds = each.stall.waited_ms // 1000
        cause, remedy = _suspicion(each.stall, stores.get(each.stall.store_id))
        yield finding(
            "io_hangs" if seconds >= HUNG_REQUEST_SECONDS else "io_slow",
            each.volume_name,
            f"A request to volume '{each.volume_name}' from {each.holder or 'a client'} has waited "
            f"{seconds} s for copyset {copyset_text(each.stall.copyset_id)}. {cause}",
            remedy,
        )
    for store in status.chunkservers:
        if store.state == pb.CHUNKSERVER_STATE_UP and store.HasField("unfitness"):
            yield _unfit(store)


def _called(store: pb.Chunkserver) -> str:
    return f"chunkserver {store.data_address} on {store.server}"


def _suspicion(stall: pb.Stall, store: pb.Chunkserver | None) -> tuple[str, str]:
    if stall.suspect == pb.STALL_SUSPECT_OWN_LINK:
        return (
            "The client reaches several of its chunkservers badly, so its own link is suspected.",
            _CHECK_LINK.format("the client's host and the chunkservers"),
        )
    if stall.suspect == pb.STALL_SUSPECT_NO_LEADER or store is None:
        return (
            "The client finds no leader.",
            "Start the chunkservers that are down, and check the network between them.",
        )
    if stall.suspect == pb.STALL_SUSPECT_LINK:
        return (
            f"The link to its leader, {_called(store)}, is suspected.",
            _CHECK_LINK.format(f"the client's host and {store.server}"),
        )
    return (
        f"The link to its leader, {_called(store)}, is well. That disk is suspected, or the "
        "followers' disks and links.",
        "Other findings may name the cause, such as a full pool or a load that waits. Otherwise "
        "check those disks with `iostat -x` and `dmesg`, and look for overload with `curve top`.",
    )


def _unfit(store: pb.Chunkserver) -> Finding:
    subject, found = uuid_text(store.store_id), store.unfitness
    if found.cause == "disk":
        return finding(
            "disk_slow",
            subject,
            f"The disk of {_called(store)} takes at least {found.read_us / 1000:.0f} ms for a "
            f"read, and those of its peers {found.peer_read_us / 1000:.1f} ms. Other replicas "
            "lead in its place where they can.",
            f"Check the disk with `smartctl` and `dmesg`, and replace it if need be. {_RETURNS}",
        )
    sign = (
        f"Clients reach {_called(store)} much worse than its peers"
        if found.cause == "link"
        else f"The peers of {_called(store)} have lost contact with it again and again"
    )
    return finding(
        "link_bad",
        subject,
        f"{sign}. Other replicas lead in its place where they can.",
        f"{_CHECK_LINK.format(f'{store.server} and the other hosts')} {_RETURNS}",
    )
