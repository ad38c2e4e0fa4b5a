"""What the boot waits for, and what it gives up."""

from __future__ import annotations

import pytest

from curve_py.proto import agent_pb2 as pb
from node_agent.readiness import Unready


def verdict(unready, name):
    return "awaited" if name in unready.awaited else "failed" if name in unready.failed else "ready"


@pytest.mark.parametrize(
    ("state", "link", "expected"),
    [
        (pb.DEVICE_STATE_SERVING, __file__, "ready"),
        (pb.DEVICE_STATE_SERVING, f"{__file__}.absent", "awaited"),
        (pb.DEVICE_STATE_STARTING, __file__, "awaited"),
        (pb.DEVICE_STATE_LOST, __file__, "failed"),
        (pb.DEVICE_STATE_STARTING, "", "ready"),
    ],
    ids=["served", "unlinked", "starting", "lost", "not persistent"],
)
def test_a_device_must_be_served_under_its_link(state, link, expected):
    unready = Unready()
    unready.add_devices(pb.ListDevicesResponse(devices=[{"state": state, "persistent_link": link}]))
    assert verdict(unready, link) == expected


@pytest.mark.parametrize(
    ("source", "job", "state", "expected"),
    [
        ("late", "7", "inactive", "awaited"),
        ("gone2", "7", "inactive", "awaited"),
        ("gone", "7", "inactive", "failed"),
        ("gone-part1", "7", "inactive", "failed"),
        ("corrupt", "", "failed", "failed"),
        ("noauto", "", "inactive", "ready"),
        ("mounted", "", "active", "ready"),
    ],
)
def test_a_mount_is_awaited_while_it_can_come(source, job, state, expected):
    unready = Unready()
    missing = [{"link": "/dev/curve/late"}, {"link": "/dev/curve/gone", "given_up": True}]
    unready.add_devices(pb.ListDevicesResponse(missing=missing))
    unready.add_units(
        [{"Id": "a", "What": f"/dev/curve/{source}", "Job": job, "ActiveState": state}]
    )
    assert verdict(unready, "/dev/curve/late") == "awaited"
    assert verdict(unready, "a") == expected
