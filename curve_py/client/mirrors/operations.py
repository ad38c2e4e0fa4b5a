"""The operations that set up mirrors and switch them over.

The code for repositories is imported when it is needed, because that is slow.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.base.types import EVERY_SECONDS_MIN, MIRROR_CATCH_UP_SECONDS_MAX
from curve_py.client.core.attachment import FENCE_SECONDS
from curve_py.client.core.calls import Blocking, Operation, Pause, Rpc
from curve_py.client.core.requests import get_volume
from curve_py.client.repositories.operations import locate
from curve_py.client.transfers.operations import PATIENCE_SECONDS
from curve_py.errors import (
    ConflictError,
    CurveError,
    ErrorKind,
    InvalidError,
    NotFoundError,
    error_of_kind,
)
from curve_py.parsing.durations import parse_duration
from curve_py.parsing.sizes import parse_rate
from curve_py.proto import mirror_pb2 as pb
from curve_py.records.mirrors import MirrorClones, MirrorInfo, OnMirror, mirror_info

DRILL_SUFFIX = "-drill"
_POLL_SECONDS_MIN, _POLL_SECONDS_MAX = 0.02, 0.5


def _get(name: str) -> Operation[pb.Mirror]:
    found: pb.Mirror = yield Rpc("GetMirror", pb.MirrorRequest(name=name))
    return found


def get(name: str) -> Operation[MirrorInfo]:
    return mirror_info((yield from _get(name)))


def list_mirrors() -> Operation[list[MirrorInfo]]:
    answer = yield Rpc("ListMirrors", pb.ListMirrorsRequest())
    return [mirror_info(each) for each in answer.mirrors]


def _wait(
    ask: Callable[[], Operation[pb.Mirror]],
    is_done: Callable[[pb.Mirror], object],
    progress: OnMirror | None,
) -> Operation[MirrorInfo]:
    """Raises the mirror's problem if it has stopped, or has had one for a while."""
    began = moved_at = clock.monotonic()
    done_bytes = 0
    while not is_done(found := (yield from ask())):
        if progress is not None:
            progress(mirror_info(found))
        now = clock.monotonic()
        if not found.problem or found.done_bytes != done_bytes:
            moved_at, done_bytes = now, found.done_bytes
        # An ending mirror counts as stopped after any error of its worker, which tries again.
        has_stopped = found.state in ("split", "stopped") and found.role != "ending"
        if has_stopped or now > moved_at + PATIENCE_SECONDS:
            raise _error_of(found)
        yield Pause(min(_POLL_SECONDS_MIN + (now - began) / 50, _POLL_SECONDS_MAX))
    return mirror_info(found)


def _error_of(mirror: pb.Mirror) -> CurveError:
    kind = next((each for each in ErrorKind if each == mirror.problem_kind), ErrorKind.CONFLICT)
    message = f"Mirror '{mirror.name}' waits, with the role {mirror.role}. {mirror.problem}"
    return error_of_kind(kind, message, mirror.remedy)


# --- Setting up ---------------------------------------------------------------------------------


def _setup_request(
    verb: str,
    name: str,
    url: str,
    key_file: Path | str | None,
    rate: int | str | None,
    replace: bool,
) -> Operation[pb.CreateMirrorRequest]:
    """What a repeated command leaves out stays as it is."""
    known = pb.Mirror()
    with contextlib.suppress(NotFoundError):
        known = yield from _get(name)
    if not (url := url or known.target.url):
        raise InvalidError(f"There is no mirror '{name}' yet.", "Name its repository.")
    bytes_per_second = known.target.bytes_per_second if rate is None else parse_rate(rate)

    def build() -> pb.CreateMirrorRequest:
        from curve_py.backup.keys import read_key
        from curve_py.transfers.mirror import requests

        make = requests.enable_request if verb == "enable" else requests.follow_request
        key, exists = requests.key_for(url, read_key(key_file), known), bool(known.name)
        return make(
            name, url, None, key, bytes_per_second, exists=exists, replace=replace, known=known
        )

    url = yield from locate(url)
    request: pb.CreateMirrorRequest = yield Blocking(build)
    return request


def _create(request: pb.CreateMirrorRequest) -> Operation[MirrorInfo]:
    """Waits until the worker has reached the repository, so that a mistake shows in this call."""
    yield Rpc("CreateMirror", request, FENCE_SECONDS)
    began = clock.monotonic()

    def is_seen(mirror: pb.Mirror) -> bool:
        return bool(mirror.peer_role or mirror.problem) or clock.monotonic() > began + FENCE_SECONDS

    return (yield from _wait(partial(_get, request.name), is_seen, None))


def enable(
    volumes: Sequence[str] | str,
    url: str,
    name: str,
    every: int | str | None,
    key_file: Path | str | None,
    rate: int | str | None,
    replace: bool,
) -> Operation[MirrorInfo]:
    names = [volumes] if isinstance(volumes, str) else list(dict.fromkeys(volumes))
    if not name and len(names) != 1:
        raise InvalidError("A mirror of several volumes needs a name.", "Give --name NAME.")
    every_seconds = 0 if every is None else parse_duration(every)
    if every is not None and every_seconds < EVERY_SECONDS_MIN:
        raise InvalidError(f"A mirror's interval is at least {EVERY_SECONDS_MIN} seconds.")
    for each in names:  # a mistyped name must not create a repository
        found = yield from get_volume(each)
        name = name or found.mirror or each
    request = yield from _setup_request("enable", name, url, key_file, rate, replace)
    request.every_seconds = every_seconds
    request.volumes.extend(pb.MirrorSource(name=each) for each in names)
    return (yield from _create(request))


def follow(
    name: str,
    url: str,
    pool: str,
    key_file: Path | str | None,
    rate: int | str | None,
    replace: bool,
) -> Operation[MirrorInfo]:
    request = yield from _setup_request("follow", name, url, key_file, rate, replace)
    request.pool_name = pool
    return (yield from _create(request))


def offered(url: str) -> Operation[list[str]]:
    def read() -> list[str]:
        from curve_py.backup.repository import Repository
        from curve_py.transfers.mirror.store import mirror_names

        return mirror_names(Repository(url))

    url = yield from locate(url)
    names: list[str] = yield Blocking(read)
    return names


def disable(name: str, volumes: Sequence[str], force: bool) -> Operation[None]:
    sources = [pb.MirrorSource(name=each) for each in volumes]
    yield Rpc("DisableMirror", pb.DisableMirrorRequest(name=name, volumes=sources, force=force))
    with contextlib.suppress(NotFoundError):
        yield from _wait(partial(_get, name), lambda found: found.role != "ending", None)


# --- Rounds and switches ------------------------------------------------------------------------


def sync(name: str, progress: OnMirror | None) -> Operation[MirrorInfo]:
    asked_at_ms = (yield from _get(name)).now_ms + 1
    yield Pause(0.002)
    yield Rpc("SyncMirror", pb.MirrorRequest(name=name))

    def is_done(mirror: pb.Mirror) -> bool:
        has_round = mirror.role == "standby" or mirror.round_at_ms >= asked_at_ms
        return has_round and mirror.settled_at_ms >= asked_at_ms

    return (yield from _wait(partial(_get, name), is_done, progress))


def demote(name: str, progress: OnMirror | None = None, *, wait: bool) -> Operation[MirrorInfo]:
    begun = yield Rpc("DemoteMirror", pb.MirrorRequest(name=name), FENCE_SECONDS)

    def is_done(mirror: pb.Mirror) -> bool:
        if mirror.role not in ("demoting", "standby"):
            raise ConflictError(f"Mirror '{name}' was promoted or disabled meanwhile.")
        return mirror.role == "standby" and bool(
            mirror.settled_at_ms or mirror.peer_role == "primary"
        )

    return (
        (yield from _wait(partial(_get, name), is_done, progress)) if wait else mirror_info(begun)
    )


def promote(
    name: str,
    progress: OnMirror | None = None,
    *,
    force: bool,
    within: int | str | None = None,
    wait: bool = True,
) -> Operation[MirrorInfo]:
    seconds = None if within is None else parse_duration(0 if within == "0" else within)
    if seconds is not None and not force:
        raise InvalidError("Only a forced promotion has a time limit.", "Leave --within out.")
    if seconds and seconds > MIRROR_CATCH_UP_SECONDS_MAX:
        raise InvalidError(
            f"A forced promotion waits for at most {MIRROR_CATCH_UP_SECONDS_MAX} seconds.",
            command_text("To wait longer, run `curve mirror sync {}` first.", name),
        )

    def ask() -> Operation[Any]:
        request = pb.PromoteMirrorRequest(name=name, force=force, within_seconds=seconds)
        return (yield Rpc("PromoteMirror", request, FENCE_SECONDS + 2 * (seconds or 0)))

    return (yield from _wait(ask, lambda found: found.role == "primary" or not wait, progress))


def resync(name: str) -> Operation[MirrorInfo]:
    request = pb.MirrorRequest(name=name)
    return mirror_info((yield Rpc("ResyncMirror", request, FENCE_SECONDS)))


def drill(name: str, suffix: str) -> Operation[MirrorClones]:
    request = pb.DrillMirrorRequest(name=name, suffix=suffix)
    answer = yield Rpc("DrillMirror", request, FENCE_SECONDS)
    return MirrorClones(tuple(answer.names), answer.round_at_ms)
