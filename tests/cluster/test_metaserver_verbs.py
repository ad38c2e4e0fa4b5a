"""`curve metaserver` on real processes, alone and together with edits of the files."""

from __future__ import annotations

import asyncio
import shutil
import uuid
from dataclasses import replace

import pytest
from harness.cluster import RunningCluster
from harness.wait import eventually

from curve_py.client import AsyncCluster, Cluster, ListedMetaserver, MetaserverList
from curve_py.client.discovery.directory import ClusterDirectory
from curve_py.errors import ConflictError
from curve_py.local.ports import free_addresses
from curve_py.local.processes import Processes, console_script
from curve_py.service.secret import create_secret


class Hosts:
    """Servers as on separate hosts: each has its own state, and no verb touches its file."""

    def __init__(self, path):
        self.directory = ClusterDirectory(path / "hosts")
        self.directory.make()
        self.secret = create_secret(self.directory.secret_file)
        self.processes = Processes(self.directory)
        self.free = free_addresses(20)
        self.member = {
            name: ListedMetaserver(
                str(uuid.uuid4()), self.free.pop(), self.free.pop(), "voter", False, False
            )
            for name in "abcde"
        }
        self.first = self.member["a"].grpc_address
        self.cluster = Cluster([self.first], self.secret)
        self.calls = self.cluster.membership()

    def write(self, name, settings):
        self.directory.config_file(name).write_text(
            f'secret_file = "{self.directory.secret_file}"\nhttp_listen = "127.0.0.1:0"\n'
            f"{'store_path' if name == 'store' else 'data_dir'} = "
            f'"{self.directory.data_dir(name)}"\nwal_bytes = "64MiB"\n{settings}'
        )

    def edit(self, name, names):
        own = self.member[name]
        self.write(
            name,
            f'node_id = "{own.node_id}"\ngrpc_listen = "{own.grpc_address}"\n'
            f'peer_listen = "{own.peer_address}"\n'
            + MetaserverList(tuple(self.member[each] for each in names)).members_toml(),
        )

    def start(self, name, *flags):
        self.processes.stop([name])
        program = console_script("curve-chunkserver" if name == "store" else "curve-metaserver")
        state = f"STATE_DIRECTORY={self.directory.path / name}"
        config = str(self.directory.config_file(name))
        self.processes.start(name, ["env", state, program, "--config", config, *flags])

    def curve(self, *arguments):
        where = ("--metaservers", self.first, "--secret", str(self.directory.secret_file))
        return RunningCluster(self.directory.path).curve(*arguments, *where)

    def add(self, name, names):
        new = self.member[name]
        self.calls.add(new.grpc_address, new.peer_address, node_id=new.node_id)
        self.edit(name, names)
        self.start(name, "--join")
        assert self.voters() == names

    def replace(self, old, name):
        new = self.member[name]
        addresses = (new.grpc_address, "--peer-address", new.peer_address)
        done = self.curve("metaserver", "replace", self.member[old].grpc_address, *addresses)
        self.member[name] = replace(new, node_id=done["node_id"])
        self.write(name, done["settings"])
        self.start(name, "--join")

    def voters(self):
        ids = {member.node_id for member in self.calls.wait(60).members}
        return "".join(name for name, member in self.member.items() if member.node_id in ids)

    def lose(self, name):
        self.processes.stop([name])
        shutil.rmtree(self.directory.data_dir(name))

    def last_words(self, name):
        return eventually(lambda: self.processes.ended_with(name))


@pytest.fixture(autouse=True)
def own_state(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


@pytest.fixture
def hosts(tmp_path):
    made = Hosts(tmp_path)
    made.edit("a", "a")
    made.start("a", "--bootstrap")
    yield made
    made.cluster.close()
    made.processes.stop([*made.member, "store"])
    shutil.rmtree(made.directory.path / "data")


def test_one_grows_to_three_and_stale_files_undo_nothing(hosts):
    hosts.add("b", "ab")
    hosts.add("c", "abc")
    hosts.processes.stop("abc")
    (hosts.directory.data_dir("a") / "members.json").unlink()  # only its log knows better
    for name in "ab":
        hosts.start(name)
    assert hosts.voters() == "abc"
    with pytest.raises(ConflictError, match="no majority"):
        hosts.calls.remove(hosts.member["b"].node_id[:8])
    assert len(hosts.cluster.status().metaservers) == 3


@pytest.mark.long
def test_files_and_commands_take_turns(hosts):
    hosts.add("b", "ab")
    hosts.add("c", "abc")
    hosts.processes.stop("c")
    for name in "abd":
        hosts.edit(name, "abd")
    hosts.start("a")
    assert hosts.voters() == "abc"
    hosts.start("b")
    hosts.start("d", "--join")
    eventually(lambda: hosts.voters() == "abd")
    hosts.start("c")
    assert "was removed" in hosts.last_words("c")
    with pytest.raises(ConflictError, match="has been used"):
        hosts.add("c", "abcd")

    hosts.lose("d")  # and its successor takes its addresses
    hosts.member["e"] = hosts.member["d"]
    hosts.replace("d", "e")
    assert hosts.voters() == "abe"

    for name in "ab":
        hosts.lose(name)
    hosts.start("a", "--rescue")
    assert "has other members" in hosts.last_words("a")
    for name in "ab":
        hosts.edit(name, "abe")
        hosts.start(name, "--rescue")
    assert hosts.voters() == "abe"


@pytest.mark.long
def test_clients_outlive_every_metaserver_that_they_were_given(hosts):
    hosts.write(
        "store",
        f'cluster_id = "{eventually(lambda: hosts.cluster.status().cluster_id)}"\n'
        f'metaservers = ["{hosts.first}"]\ndata_bytes = "64MiB"\n'
        f'data_listen = "{hosts.free.pop()}"\nadmin_listen = "{hosts.free.pop()}"\n',
    )
    hosts.start("store", "--format")
    eventually(hosts.cluster.chunkservers)

    def replace_twice():
        for old, new in ("ab", "bc"):
            hosts.replace(old, new)
            assert hosts.voters() == new
            assert "was removed" in hosts.last_words(old)

    async def stay_idle():
        # With another list, it shares nothing with the other clients of this process.
        async with AsyncCluster([hosts.first, hosts.free.pop()], hosts.secret) as idle:
            await asyncio.to_thread(replace_twice)
            return await idle.membership().list()

    def store_reports():
        (store,) = hosts.curve("chunkserver", "list")["chunkservers"]
        return (store["state"], store["pid"]) == ("up", hosts.processes.pid("store"))

    assert asyncio.run(stay_idle()).members[0].node_id == hosts.member["c"].node_id
    eventually(store_reports)
    hosts.start("store")
    eventually(store_reports)


@pytest.mark.long
def test_a_cluster_of_curve_up_changes_and_is_restored_with_its_present_list(tmp_path):
    cluster = RunningCluster(tmp_path / "cluster")
    directory = ClusterDirectory(cluster.directory)

    def listed():
        return {m["name"]: m for m in cluster.curve("metaserver", "list")["metaservers"]}

    try:
        cluster.up("--chunkservers", "1")
        cluster.curve("volume", "create", "kept", "16MiB")
        cluster.crash("metaserver-3")
        cluster.curve("metaserver", "replace", "metaserver-3")
        cluster.curve("metadata", "backup", "--to", f"file://{tmp_path}/backups")
        leader = next(name for name, member in listed().items() if member["is_leader"])
        cluster.curve("metaserver", "remove", leader)
        cluster.curve("metaserver", "add")
        names = {f"metaserver-{number}" for number in (1, 2, 4, 5)} - {leader}
        assert listed().keys() == cluster.pids("metaserver").keys() == names
        cluster.curve("down")
        for name in names:
            shutil.rmtree(directory.data_dir(name))
        cluster.curve("metadata", "restore", "--from", f"file://{tmp_path}/backups")
        assert listed().keys() == names
        assert not list(directory.path.glob("data/metaserver-5/members.json"))
        cluster.curve("volume", "show", "kept")
    finally:
        cluster.run("down", "--delete")
    assert not directory.path.exists()
