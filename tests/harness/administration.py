"""Steps that the tests of pools, the trash and maintenances have in common."""

import random

DATA = random.Random(1).randbytes(4 << 20)


def say(cluster, line, fails=False):
    """Runs a command. Returns its output, or its error if it has to fail."""
    done = cluster.run(*line.split(), json=False)
    assert done.returncode == int(fails), done
    return done.stderr if fails else done.stdout


def fill(client, name, pool="", data=DATA):
    created = client.volumes().create(name, len(data), pool=pool)
    with client.volumes().open(name) as volume:
        volume.write(0, data)
    return created


def content(client, name):
    with client.volumes().open(name) as volume:
        return bytes(volume.read(0, len(DATA)))


def codes(client):
    return {each.code for each in client.health().findings}


def is_settled(client):
    status = client.status()
    return not (status.copysets_degraded or status.recovery.running) and all(
        each.state == "up" and each.replica_count == each.assigned_count
        for each in status.chunkservers
    )
