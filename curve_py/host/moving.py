"""`curve host move`: gives this host's services a new IP address, and tells them those of others.

The files are changed first, because the cluster may have no leader until enough hosts have done
so. Chunkservers then register their new addresses by themselves, and the metaservers are told.
Invariant: no new address is also an old one, so a repetition changes nothing twice. Blocks.
"""

from __future__ import annotations

import contextlib
import ipaddress
import re
import shutil
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from curve_py.access.credential import Credential
from curve_py.base import clock
from curve_py.base.files import write_durably
from curve_py.client import Cluster
from curve_py.client.discovery.client_settings import read_client_settings
from curve_py.client.discovery.host_layout import Layout
from curve_py.client.discovery.resolve import check_no_other_key
from curve_py.errors import ConflictError, CurveError, CurveTimeoutError, InvalidError
from curve_py.host import network
from curve_py.host.host import WAIT_SECONDS, locked, not_joined
from curve_py.host.record import HostRecord
from curve_py.host.services import Services
from curve_py.local.settings_files import read_settings, rewrite, with_key
from curve_py.parsing.addresses import parse_address, split_address
from curve_py.parsing.user_files import read_toml
from curve_py.proto import membership_pb2, meta_pb2

MOVES_MAX = 1000
_LEADER_SECONDS = 20  # for a metaserver's start and an election
_FORM = "Write it like 10.0.0.1=10.1.0.1, or give only the new address of this host."


@dataclass(frozen=True, slots=True)
class Move:
    moves: dict[str, str]  # new addresses by old ones
    to_restart: list[str]  # services, where systemd is not used
    is_finished: bool  # the metaservers have recorded it
    strands_others: bool  # other hosts know no metaserver that could tell them


def move_host(
    layout: Layout, words: Sequence[str], note: Callable[[str], None], *, start: bool
) -> Move:
    """`words` are NEW or OLD=NEW. Raises CurveError, OSError."""
    services, client = Services(layout, start=start), read_client_settings(layout)
    if client is None:
        raise not_joined(layout)
    services.check_host()
    with locked(layout):
        record, unfinished = HostRecord.load(layout.record_file), layout.settings_dir / ".moving"
        moves = _parse(words, record)
        earlier = _parse(unfinished.read_text().split(), record) if unfinished.exists() else {}
        for old, new in earlier.items():  # the cluster may not have heard of these yet
            if old not in (*moves, *moves.values()):
                moves[old] = moves.get(new, new)
        check_no_other_key(client.secret_file)
        credential = Credential.load(client.secret_file)
        known = list(dict.fromkeys(with_hosts(each, moves) for each in client.metaservers))
        own = _own_addresses(layout, record)
        for old in own & moves.keys():
            network.choose_address(moves[old], known)
        _check_others_have_moved(client.metaservers, credential, moves.keys() - own)
        edits = _edits(layout, moves, known)
        write_durably(unfinished, "\n".join(f"{old}={new}" for old, new in moves.items()))
        stale = layout.settings_dir / ".restart"
        if edits:
            stale.touch()
            _apply(layout, edits)
        if record and record.address in moves:
            record.address = moves[record.address]
            record.save(layout.record_file)
        to_restart = _restart(layout, services, note) if stale.exists() else []
        stale.unlink(missing_ok=True)
        is_finished = not to_restart and _tell_cluster(layout, known, credential, moves)
        if not to_restart:
            unfinished.unlink()
    is_all = all(split_address(each)[0] in moves.values() for each in known)
    return Move(moves, to_restart, is_finished, is_all)


def _parse(words: Sequence[str], record: HostRecord | None) -> dict[str, str]:
    if len(words) > MOVES_MAX:
        raise InvalidError(f"One command moves at most {MOVES_MAX} addresses.")
    moves: dict[str, str] = {}
    for word in words:
        old, _, new = word.rpartition("=")
        if not (old or record):
            raise InvalidError("This host was set up by files, so name its old address too.", _FORM)
        old, new = _ip(old or (record.address if record else "")), _ip(new)
        if old != new:
            moves[old] = new
    if len(set(moves.values())) < len(moves):
        raise InvalidError("Two hosts would get the same address.", "Give each its own.")
    if both := moves.keys() & set(moves.values()):
        raise InvalidError(
            f"{min(both)} is both an old and a new address.",
            "Move in two steps, by way of addresses that are not in use.",
        )
    return moves


def _ip(text: str) -> str:
    try:
        parsed = ipaddress.ip_address(text.strip().strip("[]"))
    except ValueError:
        raise InvalidError(f"'{text}' is no IP address.", _FORM) from None
    if parsed.is_unspecified or parsed.is_multicast:
        raise InvalidError(f"No host can be reached at {parsed}.", _FORM)
    return str(parsed)


def _own_addresses(layout: Layout, record: HostRecord | None) -> set[str]:
    found = {record.address} if record else set()
    for service in layout.services():
        for key, value in read_toml(layout.settings_file(service)).items():
            if key.endswith("_listen") and value:
                found.add(split_address(parse_address(str(value)))[0])
    return found


def _check_others_have_moved(
    metaservers: Sequence[str], credential: Credential, olds: set[str]
) -> None:
    """A wrong pair must not cut this host off from a metaserver that works."""
    with Cluster(metaservers, credential) as cluster:
        for address in metaservers:
            if (old := split_address(address)[0]) in olds and _answers(cluster, address):
                raise ConflictError(
                    f"The metaserver at {old} still answers there.",
                    "While the old addresses work, move one host at a time: run `curve host move "
                    "NEW` on each.",
                )


def _answers(cluster: Cluster, address: str) -> bool:
    with contextlib.suppress(CurveError):
        cluster.client.ask(address, "GetMemberView", membership_pb2.GetMemberViewRequest())
        return True
    return False


def with_hosts(text: str, moves: Mapping[str, str]) -> str:
    """Returns the text with another IP address in each HOST:PORT that `moves` names."""
    shown = {_as_host(old): _as_host(new) for old, new in moves.items()}
    pattern = rf"(?<![\w.:-])({'|'.join(map(re.escape, shown))})(?=:\d)"
    return re.sub(pattern, lambda found: shown[found[1]], text) if shown else text


def _as_host(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def _edits(layout: Layout, moves: Mapping[str, str], known: list[str]) -> dict[Path, str]:
    """If any file changes, all get the metaservers that the services have learnt since."""
    files = {path: read_settings(path) for path in sorted(layout.settings_dir.glob("*.toml"))}
    texts = {path: with_hosts(text, moves) for path, text in files.items()}
    shares = layout.settings_file("share-server")  # its address has no port
    if shares in texts and (old := read_toml(shares).get("address", "")) in moves:
        texts[shares] = with_key(shares, texts[shares], "address", moves[old])
    roster = _roster_file(layout)
    if texts == files and not (roster and with_hosts(text := roster.read_text(), moves) != text):
        return {}
    return {
        path: with_key(path, text, "metaservers", known)
        if "metaservers" in read_toml(path)
        else text
        for path, text in texts.items()
    } | ({roster: with_hosts(roster.read_text(), moves)} if roster else {})


def add_metaserver(
    layout: Layout, services: Services, address: str, note: Callable[[str], None]
) -> None:
    """Leads this host's services to a metaserver that they cannot learn of from any other."""
    client = read_client_settings(layout)
    if client is None or address in client.metaservers:
        return
    known = [address, *client.metaservers]
    files = [p for p in sorted(layout.settings_dir.glob("*.toml")) if "metaservers" in read_toml(p)]
    files.sort(key=lambda path: path == layout.settings_file("client"))  # last: it marks the end
    _apply(layout, {p: with_key(p, read_settings(p), "metaservers", known) for p in files})
    if left := _restart(layout, services, note):
        note(f"The settings now name {address}. Restart {', '.join(left)}.")


def _roster_file(layout: Layout) -> Path | None:
    settings = layout.settings_file("metaserver")
    folder = read_toml(settings).get("data_dir", "") if settings.exists() else ""
    if not folder:
        return None
    path = Path(folder, "members.json")
    return path if path.exists() else None


def _apply(layout: Layout, edits: Mapping[Path, str]) -> None:
    for path, text in edits.items():
        rewrite(path, text)
    # The settings now name them all.
    for folder in (layout.state_dir, layout.agent_dir, layout.share_server_dir):
        shutil.rmtree(folder / "metaservers", ignore_errors=True)


def _restart(layout: Layout, services: Services, note: Callable[[str], None]) -> list[str]:
    """Returns the services that the operator has to restart."""
    if not services.uses_systemd:
        return layout.services()
    running = [s for s in layout.services() if services.is_enabled(s) or services.is_active(s)]
    note(f"Restarting {', '.join(running)}.")
    services.restart(*running)
    return []


def _tell_cluster(
    layout: Layout, known: list[str], credential: Credential, moves: dict[str, str]
) -> bool:
    """False: the metaservers have no leader yet. Raises CurveError."""
    with Cluster(known, credential) as cluster:
        try:
            cluster.client.call("GetClusterInfo", meta_pb2.GetClusterInfoRequest(), _LEADER_SECONDS)
        except CurveError:
            return False
        if not any(service.startswith(("meta", "chunk")) for service in layout.services()):
            return True
        own = _own_addresses(layout, None)
        olds = {old for old, new in moves.items() if new in own}
        for _ in clock.attempts(WAIT_SECONDS, 0.5):
            if not (waiting := _not_moved(cluster, moves, olds)):
                return True
        raise CurveTimeoutError(
            f"The cluster still knows the {waiting}.",
            "See `journalctl -u 'curve-*'`, check the firewalls, and repeat the command.",
        )


def _not_moved(cluster: Cluster, moves: dict[str, str], olds: set[str]) -> str:
    """Names a server of this host that the cluster does not reach at its new address yet."""
    news = {moves[old] for old in olds}
    for member in cluster.membership().move(moves).members:
        host = split_address(member.grpc_address)[0] if member.grpc_address else ""
        if host in olds or (host in news and not member.is_up):
            return f"metaserver {member.grpc_address} as down"
    for store in cluster.chunkservers():
        # A store that was dead before the move keeps its old address.
        if split_address(store.data_address)[0] in olds and store.state in ("up", "unknown"):
            return f"chunkserver {store.name} at {store.data_address}"
    return ""
