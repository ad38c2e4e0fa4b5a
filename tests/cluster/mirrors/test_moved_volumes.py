"""A mirrored volume cannot move to another pool, but the remedy of that refusal gets it there."""

import re
import shlex

import pytest
from harness.loads.moving import Writing, move_under
from harness.mirror_sites import set_up, sync

from curve_py.errors import ConflictError


def remedy_commands(site, name):
    """The arguments of each command that the refusal of a move prints."""
    with pytest.raises(ConflictError, match="in mirror 'm'") as refused:
        site.volumes.move(name, "fast")
    return [shlex.split(each) for each in re.findall("`curve ([^`]*)`", refused.value.remedy)]


def create_pool(site):
    site.client.create_pool("fast", copyset_count=2, replica_count=1, accept_risk=True)


@pytest.mark.parametrize("names", [["db", "log"], ["db"]], ids=["one of two", "the only one"])
def test_a_volume_leaves_its_mirror_moves_and_returns_while_it_is_written(sites, url, names):
    a, b = sites
    create_pool(a)
    for name in names:
        a.volumes.create(name, "32MiB")
    a.mirrors.enable(names, url, name="m", every="1d")
    b.mirrors.follow("m", url)
    with a.volumes.open("db") as volume, Writing(volume) as writing:
        writing.goes_on()
        sync("m", a, b)
        (take_out,) = remedy_commands(a, "db")
        a.curve(*take_out)
        move_under(writing, a.client, "db", ["fast"])
        a.mirrors.enable("db", url, name="m")
        sync("m", a, b)
        writing.goes_on()
        writes = writing.stop()
    sync("m", a, b)
    shown = {each.name: each.snapshot for each in b.mirrors.get("m").volumes}
    assert sorted(shown) == names
    with b.volumes.open(shown["db"]) as standby:
        assert Writing.verified_in(standby) == writes


def test_a_standby_gets_a_new_copy_in_the_other_pool(sites, url):
    a, b = sites
    create_pool(b)
    set_up(a, b, url, {"db": "2MiB"})
    follow, take_out, send = remedy_commands(b, "db")
    b.curve(*follow)
    a.curve(*take_out)
    a.curve(*send)
    b.curve(*send)
    a.mirrors.enable("db", url, name="m")
    a.write("db")
    sync("m", a, b)
    assert b.shown("m") == {"db": a.read("db")}
    assert {each.name: each.pool for each in b.volumes.list()} == {
        "db": "fast",
        "db.former-1": "default",
    }
