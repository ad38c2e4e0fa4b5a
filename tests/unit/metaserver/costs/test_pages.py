"""The filters and pages of lists."""

from harness.models.bystanders import metered_cluster

from curve_py.client.core.calls import run_async
from curve_py.client.replicas.operations import task_page, tasks
from curve_py.client.snapshots.operations import SnapshotPages
from curve_py.client.trash.operations import find
from curve_py.proto.meta_pb2 import ATTACH_MODE_READ_ONLY


async def test_the_library_pages_and_filters(tmp_path, monkeypatch):
    monkeypatch.setattr("metaserver.features.transfers.convert.LISTED_MAX", 2)
    monkeypatch.setattr("metaserver.features.trash.rpc._PAGE_MAX", 2)
    async with metered_cluster(tmp_path, monkeypatch) as meter:
        await meter.add_bystanders(5, f"file://{tmp_path}", monkeypatch)
        await meter.cluster.attach("other-3@b", mode=ATTACH_MODE_READ_ONLY)
        client = meter.cluster.client
        listed = (await run_async(client, tasks())).transfers
        assert [each.name for each in listed] == [f"other-{n}@a" for n in range(5)]
        ids = [each.task_id for each in listed]
        for operation, expected in (
            (task_page(ids[0], 2), (ids[1:3], ids[2])),
            (task_page(ids[2], 2), (ids[3:], 0)),
            (task_page(volume="other-4"), (ids[4:], 0)),
            (task_page(volume="other"), ([], 0)),
        ):
            page = await run_async(client, operation)
            assert ([each.id for each in page.transfers], page.next_after_id) == expected
        (trashed,) = await run_async(client, find("other-4"))
        assert await run_async(client, find(trashed.volume_id)) == (trashed,)
        for missing in (trashed.volume_id - 1, 0, 2**64, "other", ""):
            assert await run_async(client, find(missing)) == ()
        attached = await run_async(client, SnapshotPages("", "", False, True).next_page())
        assert [each.name for each in attached] == ["other-3@b"]
