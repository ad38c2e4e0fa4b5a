"""What providers, administrators and accidents do, and how a seed mixes that."""

from unit.operator.world.kubernetes import is_deleted
from unit.operator.world.world import Setting

_TAINTS = [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]


def _until_whole(world):
    while world.amiss():
        yield 3


def reboot(world, node):
    world.mark(node, unschedulable=True)
    yield from world.drain(node)
    yield from power_cut(world, node)
    world.mark(node, unschedulable=None)


def power_cut(world, node):
    world.switch(node, on=False)
    yield world.random.choice([10, 50, 120])
    world.switch(node, on=True)


def mere_cordon(world, node):
    world.mark(node, unschedulable=True)
    yield world.random.uniform(5, 100)
    world.mark(node, unschedulable=None)


def spared(world, node):
    world.add_node()
    world.mark(node, taints=_TAINTS)
    yield world.random.uniform(2, 80)
    world.mark(node, taints=None)


def surge(world, node):
    world.add_node()
    yield world.random.uniform(0, 12)
    yield from _retire(world, node)


def no_surge(world, node):
    """The new node comes late. If the drain waits for it, an autoscaler adds it."""

    def add_later():
        yield world.random.uniform(30, 200)
        world.add_node()

    world.start(add_later())
    yield from _retire(world, node)


def _retire(world, node):
    is_known = world.setting.managed and world.random.random() < 0.5
    world.mark(node, **{"unschedulable": True} if is_known else {"taints": _TAINTS})
    yield from world.drain(node)
    world.delete_node(node)


def sudden_deletion(world, node):
    yield from _until_whole(world)
    world.delete_node(node)
    yield world.random.uniform(0, 120)
    world.add_node()


def _in_turn(world, events, busy):
    """Half of the events begin at a bad moment: while the operator asks to stop a server, or just
    as another event begins.
    """
    for event in events:
        yield world.random.uniform(12, 60)
        others = set(busy)
        for _ in range(world.random.choice([0, 300])):
            if world.curve.judging or busy - others:
                break
            yield 0.4
        nodes = [n for n in world.objects["Node"] if world.kubernetes.pods(n) and n not in busy]
        asked = [each.node for each in world.curve.servers if each.key in world.curve.judging]
        busy.add(node := world.random.choice([n for n in nodes if n in asked] or nodes))
        world.note(f"== {event.__name__}: {node}")
        yield from event(world, node)
        busy.remove(node)


def _upgrades(world, count):
    for _ in range(count):
        yield world.random.uniform(0, 200)
        kinds = world.random.choice([["chunkserver"], ["metaserver", "chunkserver"]])
        world.note(f"== upgrade of {kinds}")
        world.kubernetes.upgrade(*kinds)


def _kills(world, count):
    for _ in range(count):
        yield world.random.uniform(5, 60)
        world.kills_operator = True


def random_setting(chance):
    traits = {name: chance.random() < 0.4 for name in ("managed", "network", "single")}
    return Setting(chance.choice([3, 3, 4]), **traits)


def anything(world):
    """A provider and an administrator work on different nodes, beside upgrades and kills."""
    chance, setting, busy = world.random, world.setting, set()
    harmless = [mere_cordon, power_cut, reboot]
    final = [surge, no_surge, spared] + [sudden_deletion] * (not setting.single)
    if setting.managed and not setting.network:
        # The operator may empty such a node when it is drained, which takes a free one.
        world.add_node()
    world.start(_in_turn(world, chance.choices(final + harmless, k=3), busy))
    world.start(_in_turn(world, chance.choices(harmless, k=chance.randrange(3)), busy))
    world.start(_upgrades(world, chance.randrange(3)))
    world.start(_kills(world, chance.randrange(8)))
    yield 0


def drain_during_a_turn(world):
    world.kubernetes.upgrade("chunkserver")
    while not world.curve.judging:
        yield 0.4
    yield from reboot(
        world, next(s.node for s in world.curve.stores if s.key in world.curve.judging)
    )


def two_drains(world):
    """The first node has only a chunkserver, which still answers for a while after its eviction."""
    nodes = sorted(world.objects["Node"], key=lambda node: len(world.kubernetes.pods(node)))
    world.start(reboot(world, nodes[0]))
    yield 0.1
    yield from reboot(world, nodes[1])


def death_in_mid_drain(world):
    """Another node is deleted when the drain has evicted one of its node's two servers."""
    drained, lost, _ = world.objects["Node"]
    world.start(reboot(world, drained))
    while not any(map(is_deleted, world.kubernetes.pods(drained))):
        yield 0.01
    world.delete_node(lost)
    world.add_node()
