"""The command with a cluster that `curve up` has not made (docs/guides/several-hosts.md)."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest


@pytest.fixture
def environment(servers: Any, tmp_path: Path) -> dict[str, str]:
    mine = {key: value for key, value in os.environ.items() if key != "CURVE_DIR"}
    return {
        **mine,
        "XDG_STATE_HOME": str(tmp_path / "state"),
        "CURVE_METASERVERS": ",".join(servers.addresses),
        "CURVE_SECRET_FILE": str(tmp_path / "secret"),
    }


async def curve(environment: dict[str, str], *arguments: str) -> dict[str, Any]:
    done = await asyncio.to_thread(
        subprocess.run,
        [sys.executable, "-m", "curve_py.cli.main", *arguments, "--json"],
        env=environment,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    answer: dict[str, Any] = json.loads(done.stdout)
    return answer


async def test_a_cluster_started_by_hand_is_used(
    servers: Any, chunkservers: Any, environment: dict[str, str]
) -> None:
    refused = await curve(environment, "volume", "create", "a", "64MiB")
    assert "curve pool create" in refused["error"]["remedy"]
    pool = (await curve(environment, "pool", "create", "--copysets", "4"))["pool"]
    assert (pool["name"], pool["copyset_count"], pool["replica_count"]) == ("default", 4, 3)
    assert len(pool["store_ids"]) == 3
    await curve(environment, "volume", "create", "a", "64MiB")
    pools = (await curve(environment, "pool", "list"))["pools"]
    assert [(each["name"], each["volume_count"]) for each in pools] == [("default", 1)]
    async with asyncio.timeout(60):  # a new leader has not heard them all at once
        while True:
            services = (await curve(environment, "status"))["services"]
            if [service["state"] for service in services] == ["up"] * 6:
                break

    named = {key: value for key, value in environment.items() if not key.startswith("CURVE_")}
    options = ("--metaservers", servers.addresses[0], "--secret", environment["CURVE_SECRET_FILE"])
    listed = await curve(named, "volume", "list", *options)
    assert [volume["name"] for volume in listed["volumes"]] == ["a"]


async def test_its_volumes_are_exported_from_here(
    servers: Any, chunkservers: Any, environment: dict[str, str], tmp_path: Path
) -> None:
    await curve(environment, "pool", "create", "--copysets", "4")
    created = await curve(environment, "volume", "create", "a", "50MB")
    assert created["volume"]["size_bytes"] == 50_003_968
    socket = tmp_path / "a.sock"
    await curve(environment, "volume", "export", "a", "--nbd", f"unix:{socket}")
    try:
        # The list has changed: first to a part of it, then to other names for the same servers.
        environment["CURVE_METASERVERS"] = ",".join(servers.addresses[1:])
        (volume,) = (await curve(environment, "volume", "list"))["volumes"]
        assert [export["address"] for export in volume["exports"]] == [f"unix:{socket}"]
        assert socket.is_socket()
    finally:
        renamed = ",".join(servers.addresses).replace("127.0.0.1", "localhost")
        environment["CURVE_METASERVERS"] = renamed
        ended = await curve(environment, "volume", "unexport", "a")
    assert len(ended["removed"]) == 1
