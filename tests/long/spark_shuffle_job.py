"""The Spark job of test_spark.py: shuffles incompressible records and prints what it found as JSON.

Arguments: Spark's local directory, and a file of Spark properties whose names are checked.
"""

import json
import random
import sys
import time
import zlib
from pathlib import Path

from pyspark import SparkConf, SparkContext

PARTS = 96
RECORDS_PER_PART = 128
RECORD_BYTES = 64 * 1024
VOLUMES = "spark.kubernetes.executor.volumes."


def records(part):
    generator = random.Random(part)
    for number in range(RECORDS_PER_PART):
        yield part * RECORDS_PER_PART + number, generator.randbytes(RECORD_BYTES)


def paced_records(part):
    """At most 32 MiB/s on any machine: the headroom of so small a volume takes no more."""
    time.sleep(0.25)
    return records(part)


def read_properties(context, path):
    """The names that Spark does not know, and the executor's volumes as Spark understands them."""
    spark = context._jvm.org.apache.spark
    lines = [line for line in Path(path).read_text().splitlines() if line and line[0] != "#"]
    properties = dict(line.split() for line in lines)
    spark.deploy.k8s.Config.KUBERNETES_NAMESPACE()  # loading the class registers its settings
    unknown = [
        name
        for name in properties
        if not name.startswith(VOLUMES) and not spark.internal.config.ConfigEntry.findEntry(name)
    ]
    settings = SparkConf().setAll(properties.items())._jconf
    volumes = spark.deploy.k8s.KubernetesVolumeUtils.parseVolumesWithPrefix(settings, VOLUMES)
    context._jvm.java.lang.Class.forName(properties["spark.shuffle.sort.io.plugin.class"])
    return {"unknown_settings": unknown, "volumes": volumes.toString()}


def main(local_directory, properties_file):
    settings = {
        "spark.master": "local[1]",  # one attempt for each task: a single ENOSPC fails the job
        "spark.local.dir": local_directory,
        "spark.ui.enabled": "false",
        "spark.driver.host": "127.0.0.1",
    }
    with SparkContext(appName="shuffle", conf=SparkConf().setAll(settings.items())) as context:
        found = read_properties(context, properties_file)
        shuffled = context.parallelize(range(PARTS), PARTS).flatMap(paced_records).partitionBy(8)
        checksums = sorted(shuffled.mapValues(zlib.crc32).collect())
        files = Path(local_directory).rglob("shuffle_*.data")
        found["shuffle_bytes"] = sum(file.stat().st_size for file in files)
    expected = [(key, zlib.crc32(value)) for part in range(PARTS) for key, value in records(part)]
    print(json.dumps({**found, "records": len(checksums), "correct": checksums == expected}))


if __name__ == "__main__":
    main(*sys.argv[1:])
