"""A mirror through a repository that each cluster knows under a name."""

import shutil

import pytest
from harness.mirror_sites import set_up, sync

from curve_py.backup.keys import create_key_file
from curve_py.errors import ConflictError


def test_a_mirror_keeps_its_key_and_follows_the_address(sites, url, tmp_path):
    a, b = sites
    create_key_file(first := tmp_path / "first")
    create_key_file(second := tmp_path / "second")
    for site in sites:
        site.client.repositories().create("link", url, key_file=first)
    set_up(a, b, "link", {"v": "2MiB"})
    assert b.mirrors.get("m").encrypted
    assert b.mirrors.offered("link") == ["m"]
    with pytest.raises(ConflictError, match="mirror 'm'"):
        b.client.repositories().delete("link")

    for site in sites:
        site.client.repositories().update("link", key_file=second)
    a.mirrors.enable("v", "", name="m", every="2d")
    with pytest.raises(ConflictError, match="Copy the repository"):
        a.client.repositories().update("link", url=str(moved := tmp_path / "moved"))
    shutil.move(tmp_path / "repository", moved)
    for site in sites:
        site.client.repositories().update("link", url=str(moved))
    a.write("v")
    sync("m", a, b)
    assert b.shown("m") == {"v": a.read("v")}
