"""Which volumes a policy cuts at one moment, and what it does when one of them holds the others up.

tests/cluster/test_snapshot_control.py checks the content of such a group under dependent writes.
"""

import asyncio
from collections import defaultdict
from dataclasses import replace

import pytest
from harness.models.snapshot_leader import SnapshotLeader
from harness.wait import eventually_async

from curve_py.base import clock
from curve_py.base.types import CLAIM_LABEL
from curve_py.client.policies.options import request_of
from metaserver.domain.layer_ports import NO_HOLD, LayerStep
from metaserver.domain.log_version import LOG_0_6
from metaserver.domain.ports import CopysetOutcome
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.commands.publications import PublishVolume, RegisterNode
from metaserver.features.attachments.records import AttachMode
from metaserver.features.gateways.records import Export, ExportHost
from metaserver.features.policies import duties
from metaserver.features.policies.changes import wanted_policy
from metaserver.features.policies.commands.policies import RunPolicy, SetPolicy
from metaserver.features.shares.records import Share, ShareClient
from metaserver.features.snapshots.chains import CHAIN_SNAPSHOTS_MAX
from metaserver.features.snapshots.commands.snapshots import DeleteSnapshot
from metaserver.features.transfers.records import Remote
from metaserver.features.volumes.commands.lifecycle import CreateVolume


class Site(SnapshotLeader):
    def __init__(self, group):
        super().__init__(group)
        self.replicator.duties.append(duties.PolicyKeeper(self.replicator).run)

    async def add(self, name, *hosts, pool="a", namespace="", size_bytes=1 << 30):
        labels = ((CLAIM_LABEL, f"{namespace}/{name}"),) if namespace else ()
        create = CreateVolume(self.request(), 1, name, pool, size_bytes, 1 << 24, 1, labels)
        volume = await self.meta.change(replace(create, region_chunks=1024))
        for host in hosts:
            attach = AttachVolume(self.request(), 1, name, 0, AttachMode.SHARED, "x", False)
            await self.meta.change(replace(attach, host=host))
        return volume.volume_id

    async def put(self, to=None, keep=5):
        request = request_of("p", {"all_volumes": True, "every": "30d", "keep": keep}, None)
        await self.meta.change(SetPolicy(self.request(), wanted_policy(self.state, request, to)))

    async def run(self, seconds=3, **options):
        await self.put(**options)
        await asyncio.sleep(2)
        await self.meta.change(RunPolicy(self.request(), clock.now_ms(), "p"))
        await asyncio.sleep(seconds)

    def cuts(self):
        """The volumes of each moment, oldest first."""
        found = defaultdict(list)
        taken = (self.state.volumes[i] for i in self.state.snapshots.listed_ids)
        for each in sorted(taken, key=lambda each: each.snapshot.serial):
            if each.snapshot.schedule:
                found[each.snapshot.group or each.name].append(each.name.partition("@")[0])
        return [" ".join(sorted(names)) for names in found.values()]

    def failures(self):
        failing = (self.state.volumes[i] for i in self.state.snapshots.failing)
        return {each.name: each.schedules[0].failure for each in failing}


@pytest.fixture
async def site(group):
    made = Site(group)
    await made.start()
    for name in "ab":
        await made.pool(name)
    made.state.log_version = LOG_0_6
    yield made
    await made.close()


async def test_hosts_and_their_shared_volumes_make_the_groups(site):
    for name, *hosts in map(str.split, ("a 1", "b 2", "c 3", "d 4", "link 2 3", "idle", "spare")):
        await site.add(name, *hosts)
    await site.add("other-pool", "1", pool="b")
    await site.meta.change(RegisterNode(site.request(), 1, "1", "zone"))
    published = await site.add("published")
    await site.meta.change(
        PublishVolume(site.request(), 1, published, "1", AttachMode.EXCLUSIVE, True)
    )
    for name in ("job-data", "job-log"):
        await site.add(name, namespace="batch")
    await site.run()
    expected = ["a other-pool published", "b c link", "d", "idle", "job-data job-log", "spare"]
    assert sorted(site.cuts()) == expected


async def test_the_host_of_an_export_or_a_share_is_its_client(site):
    for name, gateway, nqn in (("data", "g1", "db"), ("log", "g2", "db"), ("web", "g1", "web")):
        volume_id = await site.add(name, gateway)
        site.state.exports[volume_id] = Export(volume_id, (ExportHost(nqn),))
    await site.add("local", "n")
    share_id = await site.add("share", "server")
    client = ShareClient("n", 0, False, False, 1)
    site.state.shares[share_id] = Share(share_id, 2049, clients=(client,))
    await site.run()
    assert sorted(site.cuts()) == ["data log", "local share", "web"]


async def test_a_host_with_too_many_volumes_is_divided_between_namespaces(site):
    for number in range(270):
        await site.add(f"n{number % 3}-{number}", "h", namespace=f"n{number % 3}")
    await site.run(10)
    cuts = [each.split() for each in site.cuts()]
    assert sorted(map(len, cuts)) == [90, 180]
    assert sum(len({name[:2] for name in each}) for each in cuts) == 3


async def test_a_volume_of_many_hosts_divides_none_of_them(site):
    hosts = [f"h{number}" for number in range(6)]
    await site.add("common", *hosts)
    for number in range(300):
        await site.add(f"{hosts[number % 6]}-{number}", hosts[number % 6])
    await site.run(10)
    cuts = [each.split() for each in site.cuts()]
    assert sorted(map(len, cuts)) == [50, 251]
    assert sum(len({name[:2] for name in each}) for each in cuts) == 7


async def test_large_volumes_make_smaller_groups(site):
    await site.pool("wide", 1024)
    for number in range(20):
        await site.add(f"v{number}", "h", pool="wide", size_bytes=16 << 40)
    await site.run(10)
    assert sorted(len(each.split()) for each in site.cuts()) == [4, 16]


async def test_members_keep_their_own_retention_and_backups(site):
    for name in ("data", "log"):
        await site.add(name, "h")
    for _ in range(3):
        await site.run(to=Remote("s3://bucket", "sealed"), keep=1)
    tasks = site.state.transfers.open.values()
    assert len({site.state.volumes[each.snapshot_id].snapshot.group for each in tasks}) == 1
    assert len(tasks) == 2
    assert site.cuts() == ["data log"] * 2  # the newest, and the one that is being backed up


async def test_a_member_without_a_leader_fails_alone_and_then_all_are_cut_again(site):
    for name, pool in (("data", "a"), ("log", "a"), ("far", "b")):
        await site.add(name, "h", pool=pool)
    site.chunkservers.ill.add(site.state.pool_of_name("b").pool_id)
    for _ in range(2):
        await site.run(300)
    assert site.cuts() == ["data log"] * 2
    assert list(site.failures()) == ["far"]
    assert "no leader" in site.failures()["far"]
    assert LayerStep.HOLD not in site.layers.steps()
    site.chunkservers.ill.clear()
    await asyncio.sleep(300)
    assert (site.cuts()[2:], site.failures()) == (["data far log"], {})


async def test_members_that_return_one_by_one_cost_the_others_one_snapshot(site):
    await site.add("well", "h")
    for name in "xyz":
        await site.pool(name)
        await site.add(name, "h", pool=name)
    site.chunkservers.ill.update(site.state.pool_of_name(name).pool_id for name in "xyz")
    await site.run(100)
    for name in "xyz":
        site.chunkservers.ill.remove(site.state.pool_of_name(name).pool_id)
        await asyncio.sleep(200)
    assert site.cuts() == ["well", "x", "y", "well x y z"]


async def test_a_member_with_a_full_chain_fails_alone(site):
    for name in ("data", "full", "log"):
        await site.add(name, "h")
    for number in range(CHAIN_SNAPSHOTS_MAX):
        await site.take(f"full@{number}")
    await site.run(200)
    assert site.cuts() == ["data log"]
    assert list(site.failures()) == ["full"]
    assert "the most in one chain" in site.failures()["full"]
    await site.meta.change(DeleteSnapshot(site.request(), "full@0", 0, False))
    await asyncio.sleep(70)
    assert site.cuts() == ["data log", "data full log"]


async def test_a_clone_whose_branch_is_stuck_fails_alone(site):
    await site.add("data", "h")
    await site.add("image", pool="b")
    await site.take("image@s")
    change_layers = site.layers.change_layers

    async def without_branches(store, step, items, hold=NO_HOLD):
        if step is LayerStep.BRANCH:
            return CopysetOutcome((), tuple((each.copyset_id, None) for each in items))
        return await change_layers(store, step, items, hold)

    site.layers.change_layers = without_branches
    cloning = asyncio.create_task(site.clone("image@s", "clone"))
    await eventually_async(lambda: site.state.snapshots.branching)
    clone = site.state.find_volume("clone", 0)
    attachments = site.state.find_volume("data", 0).attachments
    site.state.put_volume(replace(clone, attachments=attachments))
    await site.run(30)
    await asyncio.gather(cloning, return_exceptions=True)
    assert "data" in site.cuts()
    assert "clone" in site.failures()
    assert "data" not in site.failures()


@pytest.mark.parametrize("outcome", ["refused", "no_space"])
async def test_a_member_whose_cut_keeps_failing_stops_pausing_the_others(site, outcome):
    data_id, _ = await site.add("data", "h"), await site.add("odd", "h", pool="b")
    odd_pool, change_layers = site.state.pool_of_name("b").pool_id, site.layers.change_layers

    async def failing(store, step, items, hold=NO_HOLD):
        ids = (await change_layers(store, step, items, hold)).applied
        odd = tuple(each for each in ids if each >> 32 == odd_pool and step is LayerStep.CUT)
        return CopysetOutcome(tuple(set(ids) - set(odd)), (), **{outcome: odd})

    site.layers.change_layers = failing
    await site.run(120)
    assert (site.cuts(), list(site.failures())) == (["data"], ["odd"])
    site.layers.orders.clear()
    await asyncio.sleep(300)
    assert data_id not in {item.volume_id for _, items, _ in site.layers.orders for item in items}
    del site.layers.change_layers
    await asyncio.sleep(70)
    await site.run()
    assert (site.cuts(), site.failures()) == (["data", "odd", "data odd"], {})


async def test_a_new_leader_cuts_the_group_that_the_old_one_has_begun(site):
    for name, pool in (("data", "a"), ("log", "b")):
        await site.add(name, "h", pool=pool)
    site.layers.change_layers = lambda *_: asyncio.Event().wait()
    await site.run(1)
    assert site.state.snapshots.attempts()
    del site.layers.change_layers
    await site.lead_anew()
    await asyncio.sleep(5)
    assert (site.cuts(), site.failures()) == (["data log"], {})


async def test_a_change_of_the_policy_during_a_run_divides_no_group(site, monkeypatch):
    for name in "abc":
        await site.add(name, "h")
    await site.put()
    await asyncio.sleep(2)
    submit = site.replicator.submit

    async def slowly(command):
        await asyncio.sleep(2 * isinstance(command, duties.CoverVolumes))
        return await submit(command)

    monkeypatch.setattr(duties, "_VOLUMES_AT_ONCE", 1)
    monkeypatch.setattr(site.replicator, "submit", slowly)
    await site.put(keep=9)
    await site.meta.change(RunPolicy(site.request(), clock.now_ms(), "p"))
    await asyncio.sleep(15)
    assert site.cuts() == ["a b c"]
