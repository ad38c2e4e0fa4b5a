"""`curve health` and `curve status` while the servers of a hand-made cluster fail one by one."""

import asyncio
import json

import pytest
from harness.wait import eventually_async

from curve_py.base.version import VERSION
from curve_py.cli.main import main
from curve_py.client import AsyncCluster
from curve_py.client.status import health


@pytest.fixture
def curve(servers, tmp_path, monkeypatch, capsys):
    """Runs a command, and returns its exit code and its JSON or text."""
    monkeypatch.delenv("CURVE_DIR", raising=False)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("CURVE_METASERVERS", ",".join(servers.addresses))
    monkeypatch.setenv("CURVE_SECRET_FILE", str(tmp_path / "secret"))

    async def run(*words, text=False):
        code = await asyncio.to_thread(main, [*words] if text else [*words, "--json"])
        printed = capsys.readouterr().out
        return code, printed if text else json.loads(printed)

    return run


async def report_with(curve, exit_code, *codes):
    """Returns the report once it has exactly these findings."""
    code, report = await eventually_async(
        lambda: curve("health"),
        holds=lambda said: sorted(each["code"] for each in said[1]["findings"]) == sorted(codes),
        pause_seconds=0.2,
    )
    assert (code, report["health"]) == (exit_code, ("OK", "WARN", "ERROR")[exit_code])
    return report


async def chunkserver_names(curve):
    _, status = await curve("status")
    return [each["name"] for each in status["services"] if each["role"] == "chunkserver"]


async def test_health_follows_the_failures(servers, chunkservers, curve, monkeypatch):
    await report_with(curve, 1, "no_pool")
    await curve("pool", "create", "--copysets", "4")
    await report_with(curve, 0)
    _, status = await curve("status")
    assert [each["version"] for each in status["services"]] == [VERSION] * 6
    names = await chunkserver_names(curve)
    async with AsyncCluster(servers.addresses, b"w" * 32) as stranger:
        assert [each.code for each in (await stranger.health()).findings] == ["metaservers_refuse"]

    # A host dies with the leader of the metaservers, so the next one never hears its chunkserver.
    leader = await servers.settled()
    chunkservers.kill(0)
    servers.kill(leader)
    degraded = ("metaserver_down", "chunkserver_down", "copysets_at_risk", "copysets_degraded")
    report = await report_with(curve, 1, *degraded)
    assert report["findings"][0]["subject"] == servers.addresses[leader]
    code, status = await curve("status")
    assert (code, status["health"], status["findings"]) == (0, "WARN", report["findings"])
    _, text = await curve("health", text=True)
    assert "  - copysets_degraded: 4 of 4 copysets of pool 'default' are degraded.\n" in text
    verdict, notice = text.split("NOTE  ")
    assert notice.startswith("not_strict")
    assert (await curve("status", text=True))[1].endswith(f"health     {verdict}")

    assert await chunkserver_names(curve) == names
    (name,) = (each for each in names if each.startswith("server0-"))
    _, answer = await curve("chunkserver", "undrain", name)
    assert answer["chunkserver"]["store_id"] == report["findings"][1]["subject"]

    chunkservers.kill(1)
    await report_with(curve, 2, "copysets_without_leader", "chunkserver_down", *degraded)
    _, listed = await curve("chunkserver", "list")
    assert [each["leader_count"] for each in listed["chunkservers"]] == [0, 0, 0]

    monkeypatch.setattr(health, "_ANSWER_SECONDS", 0.5)
    servers.kill(await servers.leader())
    await report_with(curve, 2, "metaservers_no_quorum")
    servers.kill(next(iter(servers.processes)))
    await report_with(curve, 2, "metaservers_unreachable")
