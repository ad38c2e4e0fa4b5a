"""vhost-user exports, which keep their attachment when their process is killed."""

from cluster.seams.content import BLOCK
from cluster.seams.registry import verb
from cluster.seams.verbs import moves
from cluster.seams.verbs.locality import move_beside
from harness.clients import qemu_io

from curve_py.local.exports.vhost_user_exports import VhostUserExports
from curve_py.local.exports.vhost_user_record import VhostUserRecord


@verb("volume export", "volume unexport", "volume move")
def restart_an_export(world):
    volume, byte = moves.movable_volume(world), world.random.randrange(1, 256)
    world.note(volume.name)
    world.heal()
    exports = VhostUserExports(world.servers.local.directory)
    world.resources.callback(exports.stop_all)
    wanted = VhostUserRecord(volume.name, str(world.directory / "guest.sock"), "exclusive")
    # A present user stands for the other host of a migration, which the restart must not fence.
    move_beside(world, "chunkserver-1")
    started = exports.start(wanted, migrate=True)
    qemu_io.end_exporter(exports, started.export.pid)
    move_beside(world, "chunkserver-2")
    exports.start(wanted)
    continued = world.client.volumes().get(volume.name).attachments[-1]
    assert (continued.host, continued.zone) == ("host-1", "zone-1")
    if world.chance(0.5):
        pool, task_id = moves.begin(world, volume)
        moves.await_end(world, task_id)
        moves.arrive(world, volume, pool)
    if qemu_io.IS_AVAILABLE:
        with qemu_io.connected(wanted.socket) as run:
            run(f"write -P {byte} 0 {BLOCK}")
        volume.change(volume.content.written(0, bytes([byte]) * BLOCK))
    exports.remove(volume.name, force=True)
    world.verify(volume)
