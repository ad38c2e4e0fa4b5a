"""A policy that backs up and verifies the volumes with a label, and the protection list."""

from dataclasses import dataclass

from cluster.seams.registry import STEP_SECONDS_MAX, after_restore, check, clean_up, verb
from cluster.seams.verbs.backups import restored_content
from harness.wait import eventually

from curve_py.backup.repository import Repository

NAME = "seams"


@dataclass
class Policy:
    tier: str = ""  # that it selects; empty while it does not exist


def put(world, tier):
    world.note(f"the policy selects {tier}")
    world.part(Policy).tier = tier
    options = {"every": "300d", "keep": 1, "keep_backups": 2, "verify_every": 1}
    world.client.policies().put(
        NAME, labels=f"tier={tier}", backup_to=world.url, key_file=world.key_file, **options
    )


def label(world, volume, tier):
    world.note(f"{volume.name} is {tier}")
    volume.tier, volume.was_scheduled = tier, True
    world.client.volumes().label(volume.name, {"tier": tier})


def backups(world):
    own = (b for b in Repository(world.url).backups() if b.snapshot.startswith(f"policy-{NAME}-"))
    return {each.unique_name: each for each in own if each.is_complete}


@verb("volume label", "policy create", "policy update", "policy run")
def select_and_run(world):
    policies, volume, tier = world.client.policies(), world.some_volume(), world.pick("ab")
    before = backups(world)
    label(world, volume, tier)
    put(world, tier)
    assert backups(world).keys() == before.keys()
    began_at_ms = policies.run(NAME).ran_at_ms
    eventually(
        lambda: all(e.verified_at_ms >= began_at_ms for e in policies.protection(policy=NAME)),
        seconds=STEP_SECONDS_MAX,
    )
    new = [each for name, each in backups(world).items() if name not in before]
    assert sorted(each.name.partition("@")[0] for each in new) == selected(world)
    assert all(restored_content(world, each) is not None for each in new)


@verb("policy pause", "policy resume")
def pause_and_resume(world):
    policies, before = world.client.policies(), backups(world)
    if not world.part(Policy).tier:
        put(world, world.pick("ab"))
    world.note("the policy is paused and resumed")
    running = policies.get(NAME)
    assert policies.pause(NAME).paused
    assert all(each.state != "protected" for each in policies.protection(policy=NAME))
    resumed = policies.resume(NAME)
    assert (resumed.paused, resumed.keep, resumed.backup) == (False, running.keep, running.backup)
    assert backups(world).keys() == before.keys()


@verb("policy delete")
def delete_policy(world):
    before = backups(world)
    if not world.part(Policy).tier:
        put(world, world.pick("ab"))
    remove_policy(world)
    assert backups(world).keys() == before.keys()


@clean_up
def remove_policy(world):
    world.part(Policy).tier = ""
    for each in world.client.policies().list():
        world.client.policies().delete(each.name)


def selected(world):
    model = world.part(Policy)
    return sorted(each.name for each in world.volumes if "" != each.tier == model.tier)


@check
@verb("policy list", "policy show")
def check_policy(world):
    policies = world.client.policies()
    assert [each.name for each in policies.list()] == [NAME] * bool(world.part(Policy).tier)
    eventually(
        lambda: sorted(e.name for e in policies.protection() if e.policies) == selected(world),
        seconds=STEP_SECONDS_MAX,
    )
    assert {e.volume_id for e in policies.protection()} == {e.id for e in world.volumes}


@after_restore
def repeat_policy(world):
    model = world.part(Policy)
    for volume in (each for each in world.volumes if each.tier):
        label(world, volume, volume.tier)
    if model.tier:
        put(world, model.tier)
    else:
        remove_policy(world)
