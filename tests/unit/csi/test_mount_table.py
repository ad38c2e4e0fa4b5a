"""The mount table, as the kernel writes it."""

from __future__ import annotations

import re

from hypothesis import given
from hypothesis import strategies as st

from curve_py.linux.mount_table import (
    Mount,
    lines_mentioning,
    mounts_apart_from,
    mounts_at,
    parse_mount_table,
)

TABLE = """\
36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue
37 35 7:9 / /var/lib/kubelet/a\\040b ro,relatime shared:2 master:3 - xfs /dev/loop9 rw,nouuid
38 35 7:9 / /mnt2 rw - ext4 /dev/loop9 rw
39 35 0:5 /loop9 /pods/dev rw,nosuid shared:7 - devtmpfs udev rw
not a line of it
40 35 x:y / /odd rw - ext4 /dev/sda rw
"""


def test_a_mount_that_shows_under_two_paths_is_one():
    table = """\
1 0 8:1 /var/lib/kubelet /var/lib/kubelet rw shared:1 - ext4 /dev/sda1 rw
2 0 8:1 /var/lib/kubelet /other rw shared:1 - ext4 /dev/sda1 rw
3 1 7:9 / /var/lib/kubelet/staging rw shared:2 - xfs /dev/loop9 rw
4 2 7:9 / /other/staging rw shared:2 - xfs /dev/loop9 rw
5 1 7:9 / /var/lib/kubelet/pod rw shared:2 - xfs /dev/loop9 rw
6 2 7:9 / /other/pod rw shared:2 - xfs /dev/loop9 rw
7 0 7:9 / /unknown rw - xfs /dev/loop9 rw
"""
    mounts = parse_mount_table(table)[2:]
    others = mounts_apart_from(mounts, "/var/lib/kubelet/staging")
    assert [each.target for each in others] == ["/var/lib/kubelet/pod", "/other/pod", "/unknown"]
    assert mounts_apart_from(mounts[:2], "/var/lib/kubelet/staging") == []


def test_lines_are_read() -> None:
    mounts = parse_mount_table(TABLE)
    assert mounts == [
        Mount(
            (98, 0),
            "/mnt1",
            "/mnt2",
            ("rw", "noatime"),
            "ext3",
            "/dev/root",
            ("rw", "errors=continue"),
        ),
        Mount(
            (7, 9),
            "/",
            "/var/lib/kubelet/a b",
            ("ro", "relatime"),
            "xfs",
            "/dev/loop9",
            ("rw", "nouuid"),
        ),
        Mount((7, 9), "/", "/mnt2", ("rw",), "ext4", "/dev/loop9", ("rw",)),
        Mount((0, 5), "/loop9", "/pods/dev", ("rw", "nosuid"), "devtmpfs", "udev", ("rw",)),
    ]
    assert [mount.file_system for mount in mounts_at(mounts, "/mnt2")] == ["ext3", "ext4"]
    assert [mount.read_only for mount in mounts] == [False, True, False, False]


def test_a_file_system_that_has_shut_down_is_told_from_one_that_is_to_be_read_only() -> None:
    def found(options: str, state: str) -> bool:
        (mount,) = parse_mount_table(f"1 2 7:0 / /a {options} - ext4 /dev/loop0 {state}")
        return mount.has_shut_down

    assert not found("rw,relatime", "rw")
    assert not found("ro,relatime", "ro")  # mounted so
    assert not found("ro,relatime", "rw")  # a pod's read-only view
    assert found("rw,relatime", "ro,errors=remount-ro")
    assert found("rw,relatime", "rw,emergency_ro")
    assert found("ro,relatime", "rw,shutdown")


@given(st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0"), min_size=1))
def test_any_target_is_read_back(target: str) -> None:
    escaped = re.sub(r"[ \t\n\\]", lambda found: f"\\{ord(found[0]):03o}", target)
    line = f"1 2 7:0 / {escaped} rw - ext4 /dev/loop0 rw"
    (mount,) = parse_mount_table(line)
    assert mount.target == target
    assert lines_mentioning(line, target) == line


def test_a_question_about_one_path_parses_only_its_lines() -> None:
    assert len(lines_mentioning(TABLE, "/mnt2").splitlines()) == 2
    assert len(lines_mentioning(TABLE, "/var/lib/kubelet/a b").splitlines()) == 1
    assert lines_mentioning(TABLE, "") == TABLE


@given(st.text(max_size=200))
def test_other_text_breaks_nothing(text: str) -> None:
    parse_mount_table(text)
