"""The metrics of a volume on a real cluster, with real backups."""

from __future__ import annotations

import pytest
import urllib3
from harness.cluster import RunningCluster
from harness.wait import eventually
from prometheus_client.parser import text_string_to_metric_families

MIB = 1 << 20


@pytest.mark.long  # tests/unit/metaserver/status/test_volume_metrics.py stays in CI
def test_they_agree_with_the_commands(tmp_path):
    running = RunningCluster(tmp_path / "cluster", "128MiB")

    def scrape():
        url = f"http://{running.description.metaservers[0].http_address}/metrics"
        families = text_string_to_metric_families(urllib3.request("GET", url).data.decode())
        return {
            (each.name.removeprefix("curve_volume_"), *sorted(each.labels.values())): each.value
            for family in families
            for each in family.samples
            if each.name.startswith("curve_volume_")
        }

    try:
        running.start(metaservers=1, chunkservers=3)
        with running.connect() as cluster:
            cluster.volumes().create("db", 64 * MIB, labels={"env": "prod"})
            with cluster.volumes().open("db") as volume:
                volume.write(0, b"d" * 8 * MIB)
            create = "policy create nightly -l env=prod --cron @yearly --keep 1 --backup-to"
            running.curve(*create.split(), str(tmp_path / "backups"))
            cluster.policies().run("nightly")
            row = eventually(
                lambda: next(cluster.policies().protection("db")),
                holds=lambda row: row.state == "protected",
            )
            running.curve("volume", "clone", "db", "1e3")  # leaves a hidden snapshot
        expected = {
            ("used_bytes", "db", "default"): 8 * MIB,
            ("used_bytes", "1e3", "default"): 0,
            ("last_backup_timestamp_seconds", "db", "default"): row.backup_at_ms / 1000,
            ("protection", "db", "default", "protected"): 1,
            ("protection", "1e3", "default", "unprotected"): 1,
        }
        eventually(scrape, holds=lambda found: found == expected, pause_seconds=1)
    finally:
        running.remove()
