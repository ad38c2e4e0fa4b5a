"""What release 0.6.0 adds to its stored cluster (write_cluster.py).

The servers write version 13 of the metaservers' log and the stores' copy of the metadata by
themselves. `cluster/added-WORD.json` has the tokens and ids that the test cannot look up.
"""

from __future__ import annotations

import contextlib
import json
import os
import time
from pathlib import Path
from typing import Any

from additions import KIB, MIB
from harness.clients.nvme_host import new_key
from harness.wait import eventually

from curve_py.client import Cluster, NvmeHost
from curve_py.errors import ConflictError
from curve_py.host.network import issue_token
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.join_pb2 import AdmitNodeRequest
from curve_py.proto.keys_pb2 import EndTokenRequest
from curve_py.service import tokens

TARGET = "target"
DAY_SECONDS = 24 * 3600


def add_once(cluster: Cluster) -> None:
    cluster.create_pool(TARGET, replica_count=3, copyset_count=2)
    eventually(lambda: all(pool.state == "ready" for pool in cluster.pools()))


def add_round(cluster: Cluster, model: Any, directory: Path, word: str) -> None:
    """Runs once before the checkpoints and the metaservers' snapshots, and once after them."""
    add_moved(cluster, model, word)
    noted = {"reader": add_moving(cluster, model, word)}
    add_settings(cluster, directory.parent, word)
    with Cluster.connect(directory, secret=directory / f"{word}.key") as admin:
        noted["signed_out"] = add_ended_token(admin)
        noted["join_tokens"] = add_join_tokens(cluster, admin, word)
    (directory / f"added-{word}.json").write_text(json.dumps(noted))


def create(cluster: Cluster, model: Any, name: str) -> None:
    cluster.volumes().create(name, 2 * MIB)
    model.content[name, 0] = bytearray(2 * MIB)


def write(cluster: Cluster, model: Any, name: str, step: int) -> None:
    """Each step overwrites a part of the one before."""
    with cluster.volumes().open(name) as volume:
        model.write(volume, name, step * 8 * KIB, 12 * KIB, f"step-{step}")


def freeze(cluster: Cluster, model: Any, snapshot: str) -> None:
    cluster.snapshots().create(snapshot)
    model.copy(snapshot.partition("@")[0], snapshot)


def attach_as_0_5(cluster: Cluster, name: str) -> dict[str, int]:
    """Attaches a reader that does not follow moves. Returns the ids that detach it."""
    request = pb.AttachVolumeRequest(
        name=name, mode=pb.ATTACH_MODE_READ_ONLY, holder="old reader", knows_exact_size=True
    )
    attached = cluster.client.call("AttachVolume", request)
    return {"volume_id": attached.attachment.volume_id, "attachment_id": attached.attachment.id}


def begin_held_move(cluster: Cluster, snapshot: str) -> tuple[int, dict[str, int]]:
    """Returns the task once it has copied everything, and the reader that holds up its switch."""
    reader = attach_as_0_5(cluster, snapshot)
    task_id = cluster.volumes().move(snapshot.partition("@")[0], TARGET, wait=False).move_id
    eventually(lambda: "old reader" in str(cluster.transfers().get(task_id)))
    return task_id, reader


def add_moved(cluster: Cluster, model: Any, word: str) -> None:
    """Its first move is cancelled, so its data id has the number 2."""
    volumes, name = cluster.volumes(), f"moved-{word}"
    create(cluster, model, name)
    for step in (0, 1):
        write(cluster, model, name, step)
        freeze(cluster, model, f"{name}@{step}")
    volumes.clone(f"{name}@0", f"left-{word}")
    model.copy(f"{name}@0", f"left-{word}")
    write(cluster, model, name, 2)

    task_id, reader = begin_held_move(cluster, f"{name}@0")
    cluster.transfers().cancel(task_id)
    cluster.client.call("DetachVolume", pb.DetachVolumeRequest(**reader))
    volumes.move(name, TARGET)

    write(cluster, model, name, 3)
    freeze(cluster, model, f"{name}@3")
    volumes.clone(f"{name}@1", f"later-{word}")
    model.copy(f"{name}@1", f"later-{word}")
    with contextlib.suppress(ConflictError):
        attach_as_0_5(cluster, name)
        raise AssertionError("a client that does not follow moves has attached a moved volume")


def add_moving(cluster: Cluster, model: Any, word: str) -> dict[str, int]:
    """The move is under way at the kill, and its target lacks the last write."""
    name = f"moving-{word}"
    create(cluster, model, name)
    write(cluster, model, name, 0)
    freeze(cluster, model, f"{name}@0")
    write(cluster, model, name, 1)
    _, reader = begin_held_move(cluster, f"{name}@0")
    write(cluster, model, name, 2)
    return reader


def add_settings(cluster: Cluster, top: Path, word: str) -> None:
    name, url = f"encrypted-{word}", str(top / f"found-{word}")
    volume_id = cluster.volumes().create(name, MIB).volume_id
    marking = pb.SetVolumeContentRequest(volume_id=volume_id, encrypted=True)
    cluster.client.call("SetVolumeContent", marking)

    # The schedule finds the key by the URL, and keeps it when the name is gone.
    cluster.repositories().create("found", url, key_file=top / f"{word}.age")
    cluster.snapshots().schedule(f"left-{word}", "366d", 2, backup_to=url)
    cluster.repositories().delete("found")

    nqn = f"nqn.2026-01.example:kept-{word}"
    cluster.gateways().update("exported", allow=[NvmeHost(nqn, new_key(), read_only=True)])
    cluster.gateways().update("exported", allow=[nqn])


def add_ended_token(admin: Cluster) -> str:
    """The token must be valid whenever the tests run, so that only the record refuses it."""
    expiry = int(time.time()) + 36500 * DAY_SECONDS
    token = tokens.issue_token(admin.credential.held(), expiry)
    ending = EndTokenRequest(digest=tokens.digest_of(token), expires_at_ms=1000 * expiry)
    admin.client.call("EndToken", ending)
    return token


def add_join_tokens(cluster: Cluster, admin: Cluster, word: str) -> dict[str, str]:
    """Returns the tokens' ids. A revocation also waits for the stores' copy of the metadata."""
    used, revoked = (issue_token(admin, (), 30 * DAY_SECONDS, node_only=True) for _ in range(2))
    admission = AdmitNodeRequest(
        node_id=f"joined-{word}", public_key=os.urandom(32), token_id=used.token_id
    )
    cluster.client.call("AdmitNode", admission)
    admin.keys().revoke(revoked.name)
    return {"used": used.token_id, "revoked": revoked.token_id}
