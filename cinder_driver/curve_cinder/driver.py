"""The class that cinder-volume loads. It translates Cinder's objects for volumes.py and exports.py.

Invariants: the driver keeps no state, and every call can be repeated; a host stays admitted while
an attachment names it, and is fenced when its last one has been terminated (R12). Cinder calls it
from many threads, which may be green.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Any

from cinder import context as contexts
from cinder import coordination, exception, interface, objects
from cinder.volume import configuration, driver, volume_types, volume_utils
from oslo_config import cfg
from oslo_log import log

from curve_cinder import __version__, attachments, exports
from curve_cinder.command import Command, CurveError, Fields
from curve_cinder.failures import reported
from curve_cinder.limits import limits_of
from curve_cinder.volumes import GIB, Volumes, name_in, whole_gib

LOG = log.getLogger(__name__)

OPTIONS = [
    cfg.ListOpt("curve_metaservers", default=[], help="HOST:PORT of each metaserver."),
    cfg.StrOpt(
        "curve_key_file",
        default="/etc/cinder/curve.key",
        help="A key of one project, with the role provisioner.",
    ),
    cfg.ListOpt("curve_pools", default=[], help="The pools to use; by default all the project's."),
    cfg.StrOpt("curve_command", default="curve", help="The path of the curve command."),
    cfg.IntOpt("curve_timeout", default=120, min=1, help="Seconds that a command may take."),
    cfg.IntOpt(
        "curve_move_timeout",
        default=86400,
        min=1,
        help="Seconds after which a move to another pool is cancelled.",
    ),
]
cfg.CONF.register_opts(OPTIONS, group=configuration.SHARED_CONF_GROUP)

_LOCK = "curve-{volume.name_id}"


@interface.volumedriver
class CurveDriver(driver.ManageableVD, driver.ManageableSnapshotsVD, driver.BaseVD):
    """Volumes of a Curve cluster, attached through its NVMe/TCP gateways."""

    VERSION = __version__
    CI_WIKI_NAME = "Curve"
    SUPPORTS_ACTIVE_ACTIVE = True

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.configuration.append_config_values(OPTIONS)

    @staticmethod
    def get_driver_options() -> list[Any]:
        return OPTIONS

    def do_setup(self, context: Any) -> None:
        settings = self.configuration
        if not settings.curve_metaservers:
            raise exception.InvalidInput(reason="Set curve_metaservers in the backend's section.")
        if not os.access(settings.curve_key_file, os.R_OK):
            raise exception.InvalidInput(
                reason=f"Cinder cannot read {settings.curve_key_file}. Correct curve_key_file, or "
                "make Cinder's user the file's owner."
            )
        self._curve = Command(
            settings.curve_metaservers,
            settings.curve_key_file,
            settings.curve_command,
            settings.curve_timeout,
        )
        with reported():
            self._volumes = Volumes(self._curve, self._curve.run("project show")["project"]["name"])

    def check_for_setup_error(self) -> None:
        with reported():
            missing = set(self.configuration.curve_pools) - {each["name"] for each in self._pools()}
            gateways = self._curve.run("gateway list")["gateways"]
        if len(gateways) < 2:  # A host never learns of a gateway that joins after its attach.
            raise exception.InvalidInput(
                reason="Curve has fewer than two gateways, so one failure would stop the guests. "
                "Run `curve join --gateway` on further hosts."
            )
        if missing:
            raise exception.InvalidInput(
                reason=f"Project '{self._volumes.project}' has no pool '{min(missing)}'. "
                "Correct curve_pools, or give it the pool with `curve project update`."
            )

    # Statistics

    def _pools(self) -> list[Fields]:
        wanted = self.configuration.curve_pools
        pools = self._curve.run("pool list")["pools"]
        return [pool for pool in pools if not wanted or pool["name"] in wanted]

    def _location(self) -> str:
        """Backends with the same location can pass a volume on without Cinder's copying."""
        return f"curve:{self._volumes.project}:{','.join(sorted(self._curve.metaservers))}"

    def _update_volume_stats(self) -> None:
        try:
            pools, state = [self._pool_stats(pool) for pool in self._pools()], "up"
        except CurveError as error:
            # With the last figures, requests still reach the driver, which names the cause.
            LOG.error("Curve did not report its pools: %s", error)
            pools, state = self._stats.get("pools", []), "down"
        self._stats: Fields = {
            "volume_backend_name": self.configuration.safe_get("volume_backend_name") or "curve",
            "vendor_name": "Curve",
            "driver_version": self.VERSION,
            "storage_protocol": "NVMe-TCP",
            "backend_state": state,
            "shared_targets": False,
            "sparse_copy_volume": True,
            "pools": [{**pool, "backend_state": state} for pool in pools],
        }

    def _pool_stats(self, pool: Fields) -> Fields:
        ratio = self.configuration.safe_get("max_over_subscription_ratio")
        return {
            "pool_name": pool["name"],
            "curve_pool": pool["name"],  # for the extra specs of volume types
            "location_info": self._location(),
            "total_capacity_gb": _gib_or_unknown(pool["capacity_bytes"]),
            "free_capacity_gb": _gib_or_unknown(pool["free_bytes"]),
            "provisioned_capacity_gb": whole_gib(pool["provisioned_bytes"]),
            "total_volumes": pool["volume_count"],
            "reserved_percentage": self.configuration.safe_get("reserved_percentage"),
            "max_over_subscription_ratio": ratio,
            "filter_function": self.get_filter_function(),
            "goodness_function": self.get_goodness_function(),
            "thin_provisioning_support": True,
            "thick_provisioning_support": False,
            "multiattach": True,
            "online_extend_support": True,
            "QoS_support": True,
            "consistent_group_snapshot_enabled": True,
        }

    # Volumes. Their names contain `name_id`, which follows the data when Cinder migrates them.

    def _id(self, volume: Any) -> str:
        self._volumes.check_location(volume.name_id, volume.provider_location or "")
        return str(volume.name_id)

    def _name(self, volume: Any) -> str:
        return self._volumes.name(self._id(volume))

    def _record(self, volume: Any, found: Fields) -> Fields:
        """A managed volume, and so its clones, may have sectors of 4 KiB, which guests must see."""
        return {
            "provider_location": self._volumes.name(volume.name_id),
            "provider_geometry": f"{found['sector_bytes']} {found['sector_bytes']}",
        }

    def _create(self, volume: Any, source: str = "") -> Fields:
        with reported(volume):
            limits = _limits(volume.volume_type_id)
            shape = volume.name_id, volume.size, _pool(volume.host)
            made = self._volumes.clone(source, *shape) if source else self._volumes.create(*shape)
            if any(limits.values()):
                self._volumes.limit(volume.name_id, limits)
        return self._record(volume, made)

    def create_volume(self, volume: Any) -> Fields:
        return self._create(volume)

    def create_cloned_volume(self, volume: Any, src_vref: Any) -> Fields:
        return self._create(volume, self._name(src_vref))

    def create_volume_from_snapshot(self, volume: Any, snapshot: Any) -> Fields:
        return self._create(volume, self._snapshot_name(snapshot))

    def extend_volume(self, volume: Any, new_size: int) -> None:
        with reported(volume):
            self._volumes.resize(volume.name_id, new_size)

    @coordination.synchronized(_LOCK)
    def delete_volume(self, volume: Any) -> None:
        # Cinder also calls this after a failed creation, whose cause must stay.
        with reported(volume, clears=False):
            if volume.status == "error_managing_deleting":  # the data was never Cinder's
                self._volumes.release(self._id(volume))
            else:
                self._volumes.delete(self._id(volume))
                self._volumes.delete_policy_snapshots(volume.name_id)

    def retype(self, context: Any, volume: Any, new_type: Any, diff: Any, host: Any) -> bool:
        old_pool, pool = _pool(volume.host), _pool(host["host"])
        with reported(volume):
            limits = _limits(new_type["id"])
            self._move(volume, pool)  # first, because the old pool's maximum may refuse the limits
            try:
                self._volumes.limit(volume.name_id, limits)
            except CurveError:
                self._move(volume, old_pool)
                raise
        return True

    def migrate_volume(self, context: Any, volume: Any, host: Any) -> tuple[bool, None]:
        if host["capabilities"].get("location_info") != self._location():
            return False, None
        with reported(volume):
            self._move(volume, _pool(host["host"]))
        return True, None

    def _move(self, volume: Any, pool: str) -> None:
        self._volumes.move(volume.name_id, pool, self.configuration.curve_move_timeout)

    # Snapshots

    def _snapshot_name(self, snapshot: Any) -> str:
        return f"{self._name(snapshot.volume)}@{_short_name(snapshot)}"

    def create_snapshot(self, snapshot: Any) -> None:
        with reported(snapshot):
            self._volumes.take_snapshots([self._snapshot_name(snapshot)])

    def delete_snapshot(self, snapshot: Any) -> None:
        with reported(snapshot, clears=False):
            self._volumes.delete_snapshots([self._snapshot_name(snapshot)])

    def snapshot_revert_use_temp_snapshot(self) -> bool:
        return False  # a rollback happens completely or not at all

    @coordination.synchronized(_LOCK)
    def revert_to_snapshot(self, context: Any, volume: Any, snapshot: Any) -> None:
        with reported(volume):
            self._volumes.roll_back(volume.name_id, self._snapshot_name(snapshot))

    # Groups. Curve has no record of them, so Cinder's generic code does all the rest.

    def create_group_snapshot(
        self, context: Any, group_snapshot: Any, snapshots: Sequence[Any]
    ) -> tuple[Fields, list[Fields]]:
        if not volume_utils.is_group_a_cg_snapshot_type(group_snapshot):
            raise NotImplementedError
        with reported(*snapshots):
            self._volumes.take_snapshots([self._snapshot_name(each) for each in snapshots])
        available = {"status": "available"}
        return available, [{"id": each.id, **available} for each in snapshots]

    def create_group_from_src(
        self,
        context: Any,
        group: Any,
        volumes: Sequence[Any],
        group_snapshot: Any = None,
        snapshots: Sequence[Any] | None = None,
        source_group: Any = None,
        source_vols: Sequence[Any] | None = None,
    ) -> tuple[None, list[Fields]]:
        """Clones a consistent group through snapshots of one moment."""
        if not (source_vols and volume_utils.is_group_a_cg_snapshot_type(group)):
            raise NotImplementedError
        sources = {
            each.id: self._volumes.group_copy(each.name_id, group.id) for each in source_vols
        }
        with reported(*volumes):
            try:
                # Clones that an earlier call has left may show another moment.
                for volume in volumes:
                    self._volumes.delete(volume.name_id)
                self._volumes.delete_snapshots(list(sources.values()))
                self._volumes.take_snapshots(list(sources.values()))
                return None, [
                    {"id": v.id, "status": "available", **self._create(v, sources[v.source_volid])}
                    for v in volumes
                ]
            finally:
                self._volumes.delete_snapshots(list(sources.values()))

    # Attachments

    def validate_connector(self, connector: Fields) -> None:
        if lack := exports.lack_of(connector):
            raise exception.InvalidConnectorException(missing=lack)

    @coordination.synchronized(_LOCK)
    def initialize_connection(self, volume: Any, connector: Fields, **kwargs: Any) -> Fields:
        with reported(volume):
            if lack := exports.lack_of(connector):
                raise CurveError("invalid", f"The host's connector lacks {lack}.")
            nqn = connector["nqn"]
            try:
                connection = exports.admit(self._curve, self._name(volume), nqn)
            except CurveError as error:
                # Cinder terminates no connection that has failed. An attachment without a
                # connector, from the API before 3.27, may be this host's.
                present = attachments.connectors(volume)
                is_known = any(each.get("nqn", nqn) == nqn for each in present)
                if not is_known and error.kind != "unavailable":
                    exports.withdraw(self._curve, self._name(volume), nqn)
                raise
        attachments.tag(connector)
        if volume.provider_geometry:
            physical, logical = volume.provider_geometry.split()
            connection["data"].update(physical_block_size=physical, logical_block_size=logical)
        return connection

    @coordination.synchronized(_LOCK)
    def terminate_connection(self, volume: Any, connector: Fields | None, **kwargs: Any) -> bool:
        """Returns whether another attachment keeps the host admitted."""
        with reported(volume, clears=False):
            name = self._name(volume)
            if not connector:
                exports.remove_all(self._curve, name)
                return False
            export = exports.find(self._curve, name)
            connectors = attachments.connectors(volume)
            nqn = attachments.nqn_of(connector, connectors)
            same_host = [each for each in connectors if each.get("nqn") == nqn]
            is_shared = len(same_host) > int(attachments.ends_one(volume, connector, same_host))
            if not is_shared:
                exports.remove(self._curve, name, export, nqn, is_last=connectors == same_host)
            attachments.note_terminated(volume, connector)
        return is_shared

    def create_export(self, context: Any, volume: Any, connector: Fields) -> None:
        """An export begins with its first host."""

    def ensure_export(self, context: Any, volume: Any) -> None:
        """The cluster keeps its exports."""

    def remove_export(self, context: Any, volume: Any) -> None:
        """An export ends with its last host."""

    # Volumes and snapshots that Cinder did not create

    def manage_existing_get_size(self, volume: Any, existing_ref: Fields) -> int:
        with reported(volume):
            name = name_in(existing_ref)
            found = self._volumes.candidate(name, volume.name_id, _pool(volume.host))
        return whole_gib(found["size_bytes"])

    def manage_existing(self, volume: Any, existing_ref: Fields) -> Fields:
        with reported(volume):
            limits = _limits(volume.volume_type_id)
            found = self._volumes.adopt(name_in(existing_ref), volume.name_id, _pool(volume.host))
            self._volumes.limit(volume.name_id, limits)
            if found["size_bytes"] % GIB:
                self._volumes.resize(volume.name_id, whole_gib(found["size_bytes"]))
        return self._record(volume, found)

    @coordination.synchronized(_LOCK)
    def unmanage(self, volume: Any) -> None:
        with reported(volume):
            self._volumes.release(self._id(volume))

    def get_manageable_volumes(self, cinder_volumes: Any, *page: Any) -> Any:
        ids = {volume.name_id: volume.id for volume in cinder_volumes}
        with reported():
            volumes = self._curve.run("volume list")["volumes"]
        entries = [
            {
                **_entry(each["name"], each, self._volumes.obstacle(each)),
                "cinder_id": ids.get(self._volumes.cinder_id(each)),
                "extra_info": {"pool": each["pool"]},
            }
            for each in volumes
        ]
        return volume_utils.paginate_entries_list(entries, *page)

    def manage_existing_snapshot_get_size(self, snapshot: Any, existing_ref: Fields) -> int:
        with reported(snapshot):
            name = name_in(existing_ref)
            full_name = f"{self._name(snapshot.volume)}@{name}"
            found = self._curve.run("snapshot show", full_name)["snapshot"]
            admin = contexts.get_admin_context()
            siblings = objects.SnapshotList.get_all_for_volume(admin, snapshot.volume_id)
            is_managed = any(_short_name(s) == name for s in siblings if s.id != snapshot.id)
            if obstacle := _snapshot_obstacle(found, is_managed):
                message = f"Cinder cannot manage '{full_name}', because {obstacle}."
                raise CurveError("conflict", message)
        return whole_gib(found["size_bytes"])

    def manage_existing_snapshot(self, snapshot: Any, existing_ref: Fields) -> Fields:
        """Curve does not rename snapshots, so Cinder's database keeps the name."""
        self.manage_existing_snapshot_get_size(snapshot, existing_ref)
        return {"provider_id": name_in(existing_ref)}

    def unmanage_snapshot(self, snapshot: Any) -> None:
        """Only Cinder's database said that the snapshot was Cinder's."""

    def get_manageable_snapshots(self, cinder_snapshots: Any, *page: Any) -> Any:
        with reported():
            ids = {self._snapshot_name(snapshot): snapshot.id for snapshot in cinder_snapshots}
            snapshots = self._curve.run("snapshot list")["snapshots"]
        entries = []
        for each in snapshots:
            obstacle = _snapshot_obstacle(each, each["name"] in ids)
            entry = _entry(each["name"].partition("@")[2], each, obstacle)
            entry["cinder_id"] = ids.get(each["name"])
            entry["source_reference"] = {"source-name": each["volume"]}
            entries.append(entry)
        return volume_utils.paginate_entries_list(entries, *page)


def _pool(host: str) -> str:
    return str(volume_utils.extract_host(host, "pool"))


def _limits(type_id: str | None) -> dict[str, int]:
    return limits_of(
        volume_types.get_volume_type_qos_specs(type_id)["qos_specs"] if type_id else {}
    )


def _gib_or_unknown(size_bytes: int | None) -> float | str:
    return "unknown" if size_bytes is None else round(size_bytes / GIB, 2)


def _short_name(snapshot: Any) -> str:
    return snapshot.provider_id or f"snapshot-{snapshot.id}"


def _snapshot_obstacle(snapshot: Fields, is_managed: bool) -> str:
    if is_managed:
        return "Cinder manages it already"
    if snapshot["volume_deleted"]:
        return "its volume is deleted"
    return "a schedule will delete it" if snapshot["schedule"] else ""


def _entry(name: str, found: Fields, obstacle: str) -> Fields:
    """A row of Cinder's lists of what it can manage."""
    return {
        "reference": {"source-name": name},
        "size": whole_gib(found["size_bytes"]),
        "safe_to_manage": not obstacle,
        "reason_not_safe": obstacle or None,
        "extra_info": None,
    }
