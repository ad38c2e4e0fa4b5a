"""PostgreSQL under pgbench moves to a second cluster and back, and then loses its first one."""

import contextlib
import itertools
import signal

import pytest
from harness.mirror_sites import Site, sync
from harness.nodes.agent import Node, shell
from harness.postgres import SUMS, TRANSACTIONS, Postgres, check_recovery
from harness.wait import eventually

pytestmark = [pytest.mark.long, pytest.mark.timeout(1200)]

NAMES = ("pg-data", "pg-wal")
CLIENTS = "SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'"
PGBENCH = ("pgbench", "--no-vacuum", "--client=4", "--time=3600")


def test_a_planned_switch_and_back_and_a_forced_one(minio, tmp_path):
    homes = (tmp_path / f"pg{number}" for number in itertools.count())
    with contextlib.ExitStack() as stack:
        a, b = (stack.enter_context(Site(tmp_path / name, 3, "1GiB")) for name in "ab")
        nodes = {site: Node(site.directory, "node") for site in (a, b)}
        for node in nodes.values():
            stack.callback(node.close)

        @contextlib.contextmanager
        def database(site, suffix=""):
            node, names = nodes[site], [name + suffix for name in NAMES]
            mounts = [node.mount(node.agent.attach(volume_name=name).device) for name in names]
            yield Postgres(*mounts, next(homes))
            for name, point in zip(names, mounts, strict=True):
                node.unmount(point)
                node.agent.detach(volume_name=name)

        def commit_more(live):
            least = 200 + int(live.sql(TRANSACTIONS))
            eventually(lambda: int(live.sql(TRANSACTIONS)) >= least, "pgbench is stuck")
            return least

        for name in NAMES:
            a.volumes.create(name, "256MiB", stripe_unit_bytes=1 << 20, stripe_count=4)
            shell(f"mkfs.ext4 -q {nodes[a].agent.attach(volume_name=name).device}")
        url = minio.url(minio.new_bucket())
        a.mirrors.enable(NAMES, url, name="pg", every="10s")
        b.mirrors.follow("pg", url)
        with database(a) as live:
            live.run("initdb", "--data-checksums", "--auth=trust", f"--waldir={live.wal}")
            with live.serving():
                live.run("pgbench", "--initialize", "--quiet")
                facts = live.sql(TRANSACTIONS), live.sql(SUMS)

        for here, there in ((a, b), (b, a)):
            with database(here) as live:
                live.relink()
                with live.serving():
                    assert (live.sql(TRANSACTIONS), live.sql(SUMS)) == facts
                    with live.started(*PGBENCH):
                        least = commit_more(live)
                        sync("pg", here, there)
                        commit_more(live)
                    eventually(lambda db=live: db.sql(CLIENTS) == "1")
                    facts = live.sql(TRANSACTIONS), live.sql(SUMS)
                    drilled = there.mirrors.drill("pg")
            with database(there, "-drill") as copy:
                check_recovery(copy, least)
            for name in drilled.names:
                there.volumes.delete(name)
            here.curve("mirror", "demote", "pg")
            there.curve("mirror", "promote", "pg")

        with database(a) as live:
            live.relink()
            with live.serving():
                assert (live.sql(TRANSACTIONS), live.sql(SUMS)) == facts
                with live.started(*PGBENCH):
                    least = commit_more(live)
                    sync("pg", a, b)
                    b.mirrors.follow("pg", rate="256KiB/s")
                    commit_more(live)
                    b.mirror_once("pg", lambda mirror: mirror.done_bytes)
                    a.signal_workers(signal.SIGKILL)
                    a.crash(*a.names)
                    minio.kill()
                    b.curve("mirror", "promote", "pg", "--force")
                    with database(b) as survivor:
                        check_recovery(survivor, least)
                    a.start()  # so that the first database can end
