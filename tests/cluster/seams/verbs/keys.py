"""Commands of one user that run at once, with different keys."""

from concurrent.futures import ThreadPoolExecutor

from cluster.seams.registry import verb
from harness.programs.command_line import run_curve


@verb()
def use_two_keys_at_once(world):
    """Both commands share the directory for these metaservers, and only one key may label."""
    world.heal()
    volume = world.some_volume()
    names = {role: world.unique_name(role) for role in ("viewer", "provisioner")}
    world.note(f"label {volume.name} with the keys {' and '.join(names.values())}")
    for role, name in names.items():
        world.client.keys().create(name, role, world.directory / f"{name}.key")

    def remove_absent_label(role):
        variables = {
            "XDG_STATE_HOME": world.directory / "state",
            "CURVE_METASERVERS": ",".join(world.client.metaservers),
            "CURVE_SECRET_FILE": world.directory / f"{names[role]}.key",
        }
        return run_curve("volume", "label", volume.name, "absent-", variables=variables)

    with ThreadPoolExecutor(2) as threads:
        refused, permitted = threads.map(remove_absent_label, names)
    assert f"The key '{names['viewer']}'" in refused.stderr, refused
    assert permitted.returncode == 0, permitted
    for name in names.values():
        world.client.keys().revoke(name, forget=True)
