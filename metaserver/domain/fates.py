"""What a restore of the metadata makes of a command that is newer than the backup.

Each command declares one of these fates. A change that leaves no trace on the chunkservers is
`Undone`, and every report names it, because the backup cannot show whether it happened. A command
whose effect comes back only in part counts as `Undone`. Pure, any thread.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Recovered:
    """The chunkservers show the change, or the cluster repeats it by itself."""

    how: str


@dataclass(frozen=True, slots=True)
class Undone:
    subject: str
    text: str
    remedy: str
    kind: str = "possibly_undone"


FOUNDED = Recovered("It precedes every backup.")
RENUMBERED = Recovered("The restore goes on above all earlier numbers.")
REPORTED = Recovered("The chunkservers and gateways report it again.")
MEMBERS_READ = Recovered("The restore reads the members of each copyset, or reports the gap.")
DELETIONS_READ = Recovered("The restore finishes a deletion that any copyset has.")
LAYERS_READ = Recovered("The restore reads the layers.")
CONTENT_SEEN = Recovered("A volume with data is not NEW, so it is never formatted.")
ACCESS_ENDED = Recovered("The restore ends all attachments, and restarts the shares.")
DUE = Recovered("The leader proposes it when it is due.")
CLAIMS_TAKEN = Recovered("A restored cluster takes over the claims in the repository.")


KEYS = Undone(
    "keys",
    "The keys and join tokens are the newest that the backup or the stores' copy has. Changes "
    "that had reached neither are undone.",
    "Check `curve key list`.",
    "keys_restored",
)
SIZES = Undone(
    "sizes",
    "Later resizes are undone, except as far as a volume's data proves them.",
    "Repeat each resize before you use the volume. See: curve volume list",
)
SECTORS = Undone(
    "sectors",
    "Later changes of a sector size are undone. A recovered volume has the sector size of its "
    "source if the backup knows that, and otherwise 4096.",
    "Set it again with `curve volume sector-size` if a volume shows no partitions or does not "
    "mount. Do not format such a volume.",
)
NAMES = Undone(
    "names",
    "Later renames are undone, so a name may mean another volume than before. Later volumes "
    "and snapshots have lost their names, labels and groups, and unused volumes are gone.",
    "Check `curve volume list` before you attach or delete a volume.",
)
TRASH = Undone(
    "trash",
    "Later moves into and out of the trash are undone, as are deletions that had reached no "
    "chunkserver yet.",
    "Check `curve volume list` and `curve trash list`.",
)
QOS = Undone(
    "qos",
    "Later changes of QoS limits are undone, and recovered volumes have no limits.",
    "Set them again with `curve volume qos`.",
)
SCHEDULES = Undone(
    "schedules",
    "Later schedules of snapshots and backups are gone, and removed ones are back. The others "
    "have their earlier retention, repository, credentials, encryption and owning key.",
    "Check `curve snapshot schedules` and `curve metadata schedule`.",
)
POLICIES = Undone(
    "policies",
    "Later policies are gone, deleted ones are back, and later changes of policies and of labels "
    "are undone, as are pauses and resumptions. "
    "A policy does not select a recovered volume by its label or namespace.",
    "Check `curve policy list` and `curve protection` before the next run.",
)
MIRRORS = Undone(
    "mirrors",
    "Later mirrors are gone, and their volumes are plain ones. The others have their earlier roles "
    "and volumes, and have stopped.",
    "Check `curve mirror list` in both clusters before you use those volumes.",
)
REPOSITORIES = Undone(
    "repositories",
    "Later named repositories are gone, and deleted ones are back. The others have their earlier "
    "URL, credentials and keys.",
    "Check `curve repository list`, and repeat each `curve repository update`.",
)
TASKS = Undone(
    "tasks",
    "Later backups, flattenings, moves and rollbacks that had not finished have stopped. Tasks "
    "that were cancelled later may run again.",
    "Check `curve task list` and `curve backup list`, and repeat what is missing.",
)
DAMAGE = Undone(
    "backups",
    "`curve health` has forgotten the damage that was found in backups later.",
    "Run `curve backup verify` again for those backups.",
)
ATTACHMENTS = Undone(
    "attachments",
    "All attachments end. Later publications and nodes are gone, and publications that were "
    "withdrawn later are back.",
    "Restart the agents and CSI node plugins of such nodes, repeat each `curve volume publish` "
    "and `unpublish`, and attach the volumes again.",
)
LOSSES = Undone(
    "losses",
    "Later acknowledgements of lost data are undone. A later loss is marked only if the copysets "
    "still show it.",
    "If a loss was accepted since, check the volumes that the command has named.",
)
SHARES = Undone(
    "shares",
    "Later shares are plain volumes. The others have their earlier networks, clients and "
    "claims, also those that were removed.",
    "Check `curve share list`.",
)
EXPORTS = Undone(
    "exports",
    "Later NVMe/TCP exports are gone. Removed exports, hosts, host keys and gateways are back.",
    "Check `curve gateway list`.",
)
POOLS = Undone(
    "pools",
    "Later settings of pools are undone: trash, quota, overcommit, disk class, growth, failure "
    "domain and a lower replica count. A recovered pool has none, and a pool whose deletion had "
    "not finished is back.",
    "Check `curve pool list` before you delete a volume, because its trash may be off.",
)
PROJECTS = Undone(
    "projects",
    "The projects, their settings and the owner of each volume are the newest that the backup or "
    "the stores' copy has. Changes that had reached neither are undone, also renames between "
    "projects. A recovered volume that the copy lacks belongs to no project.",
    "Check `curve project list` and `curve volume list` before you create a project's key. Rename "
    "each volume that has the wrong owner.",
)
OFFERS = Undone(
    "offers",
    "The offers of snapshots to projects are the newest that the backup or the stores' copy has. "
    "Changes that had reached neither are undone, and a recovered snapshot has no offers.",
    "Check `curve snapshot offers`.",
)
SERVERS = Undone(
    "servers",
    "Later drains and removals of chunkservers are undone, and the maintenance of running ones "
    "ends. The metaservers are those that were started for this restore.",
    "Check `curve chunkserver list` and `curve metaserver list`.",
)
EVENTS = Undone("events", "Later events are lost, with their record of who did what.", "")
