"""The tree of verbs. Each is a function `run` in a file of its own, which is imported only when the
verb is asked for. The help and the completion of a group read just the docstrings of its verbs.
"""

from __future__ import annotations

import importlib.util
import inspect
from importlib.machinery import SourceFileLoader
from types import CodeType
from typing import Annotated, Any, ClassVar

import typer
import typer.core

from curve_py.base.launch import load
from curve_py.cli.output import PROGRAM, Output


class _Group(typer.core.TyperGroup):
    """`verbs` maps the name of each verb to the module of its `run`, below curve_py.cli."""

    verbs: ClassVar[dict[str, str]] = {}
    # The commands under each heading of the help.
    sections: ClassVar[dict[str, list[str]]] = {}

    _wants_only_help = False

    def list_commands(self, ctx: Any) -> list[str]:
        return [*self.verbs, *(name for name in self.commands if name not in self.verbs)]

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        if cmd_name in self.verbs:
            if self._wants_only_help:
                return self._listed(cmd_name)
            self._load(cmd_name)
        elif cmd_name not in self.commands:
            for name in self.verbs:  # so that Typer can suggest a similar name
                self.commands.setdefault(name, typer.core.TyperCommand(name))
        return self.commands.get(cmd_name)

    def shell_complete(self, ctx: Any, incomplete: str) -> list[Any]:
        self._wants_only_help = True
        try:
            return super().shell_complete(ctx, incomplete)
        finally:
            self._wants_only_help = False

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """Unlike Typer's, it cuts no description short."""
        for title, names in (self.sections or {"Commands": self.list_commands(ctx)}).items():
            summaries = (self._listed(name).help.partition("\n\n")[0] for name in names)
            with formatter.section(title):
                formatter.write_dl(
                    [
                        (name, " ".join(text.split()))
                        for name, text in zip(names, summaries, strict=True)
                    ]
                )

    def _listed(self, name: str) -> Any:
        """A command that has the right help, but may be unable to run."""
        if name not in self.verbs:
            return self.commands[name]
        return typer.core.TyperCommand(name, help=_docstring_of_run(self.verbs[name]))

    def _load(self, name: str) -> None:
        if name in self.commands and self.commands[name].callback:
            return
        command_of = load("curve_py.cli.verb").command_of
        run = load(f"curve_py.cli.{self.verbs[name]}").run
        self.commands[name] = command_of(name, run)


def _docstring_of_run(verb: str) -> str:
    """Reads it from the compiled module, because an import would load all that the verb uses."""
    spec = importlib.util.find_spec(f"curve_py.cli.{verb}")
    assert spec is not None
    assert isinstance(spec.loader, SourceFileLoader)
    module = spec.loader.get_code(spec.name)
    assert module is not None
    run = next(c for c in module.co_consts if isinstance(c, CodeType) and c.co_name == "run")
    return inspect.cleandoc(run.co_consts[0])


def _group(about: str, verbs: dict[str, str], *, hidden: bool = False) -> typer.Typer:
    kind = type("_Verbs", (_Group,), {"verbs": verbs})
    return typer.Typer(cls=kind, help=about, no_args_is_help=True, hidden=hidden)


class _Root(_Group):
    verbs: ClassVar[dict[str, str]] = {
        "up": "cluster.up",
        "down": "cluster.down",
        "init": "cluster.init",
        "join": "cluster.join",
        "join-token": "cluster.join_token",
        "leave": "cluster.leave",
        "upgrade": "cluster.upgrade",
        "status": "cluster.status",
        "health": "cluster.health",
        "protection": "policy.protection",
        "events": "cluster.events",
        "top": "cluster.top",
        "dashboard": "cluster.dashboard",
        "diagnostics": "cluster.diagnostics",
    }
    sections: ClassVar[dict[str, list[str]]] = {
        "Storing data": [
            "volume",
            "snapshot",
            "backup",
            "repository",
            "policy",
            "mirror",
            "share",
            "gateway",
            "trash",
        ],
        "Watching the cluster": [
            "status",
            "health",
            "protection",
            "events",
            "top",
            "task",
            "dashboard",
        ],
        "Setting up a cluster": ["up", "down", "init", "join", "join-token", "leave", "upgrade"],
        "Managing servers": ["pool", "host", "disk", "chunkserver", "metaserver", "metadata"],
        "Access": ["project", "key", "security"],
        "Finding faults": ["diagnostics", "node", "copyset", "scrub", "store", "bench"],
    }

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        if args[:1] == ["--version"] and args[1:] and not ctx.resilient_parsing:
            ctx.fail("--version runs no command and takes no option. Give it alone.")
        return super().parse_args(ctx, args)


app = typer.Typer(
    name=PROGRAM,
    cls=_Root,
    help="Distributed block storage: clusters, volumes, snapshots, backups, shares, exports.",
    no_args_is_help=True,
    context_settings={"help_option_names": ["-h", "--help"]},
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
)


def _print_version(wanted: bool) -> None:
    if wanted:
        Output().result({}, f"{PROGRAM} {load('curve_py.base.version').VERSION}")
        raise typer.Exit


@app.callback()
def _options(
    version: Annotated[
        bool,
        typer.Option(
            "--version", callback=_print_version, is_eager=True, help="Print the version and exit."
        ),
    ] = False,
) -> None:
    pass


_GROUPS = {
    "volume": _group(
        "Volumes, their devices and exports.",
        {
            "create": "volume.create",
            "clone": "volume.clone",
            "import": "volume.import_image",
            "flatten": "volume.flatten",
            "move": "volume.move",
            "list": "volume.list_volumes",
            "show": "volume.show",
            "resize": "volume.resize",
            "rename": "volume.rename",
            "label": "volume.label",
            "acknowledge-loss": "volume.acknowledge_loss",
            "sector-size": "volume.sector_size",
            "qos": "volume.qos",
            "delete": "volume.delete",
            "attach": "volume.attach",
            "detach": "volume.detach",
            "attachments": "volume.attachments",
            "publish": "volume.publish",
            "unpublish": "volume.unpublish",
            "export": "volume.export",
            "unexport": "volume.unexport",
            "check": "volume.check",
            "repair": "volume.repair",
            "trace": "volume.trace",
            "headroom": "volume.headroom",
        },
    ),
    "project": _group(
        "Projects: teams with their own names, keys and quotas.",
        {
            "create": "project.create",
            "list": "project.list_projects",
            "show": "project.show",
            "update": "project.update",
            "delete": "project.delete",
        },
    ),
    "key": _group(
        "Keys with roles, for people and services.",
        {
            "create": "key.create",
            "list": "key.list_keys",
            "show": "key.show",
            "revoke": "key.revoke",
        },
    ),
    "trash": _group(
        "Deleted volumes that can still be restored.",
        {
            "list": "trash.list_trash",
            "show": "trash.show",
            "restore": "trash.restore",
            "purge": "trash.purge",
        },
    ),
    "snapshot": _group(
        "Snapshots: the content of volumes at a point in time.",
        {
            "create": "snapshot.create",
            "list": "snapshot.list_snapshots",
            "show": "snapshot.show",
            "delete": "snapshot.delete",
            "rollback": "snapshot.rollback",
            "diff": "snapshot.diff",
            "offer": "snapshot.offer",
            "offers": "snapshot.offers",
            "withdraw": "snapshot.withdraw",
            "schedule": "snapshot.schedule",
            "schedules": "snapshot.schedules",
            "unschedule": "snapshot.unschedule",
        },
    ),
    "policy": _group(
        "Policies: snapshots and backups of many volumes at set times.",
        {
            "create": "policy.create",
            "list": "policy.list_policies",
            "show": "policy.show",
            "update": "policy.update",
            "run": "policy.run",
            "pause": "policy.pause",
            "resume": "policy.resume",
            "delete": "policy.delete",
        },
    ),
    "backup": _group(
        "Backups: copies of snapshots in S3 or in a directory.",
        {
            "create": "backup.create",
            "list": "backup.list_backups",
            "show": "backup.show",
            "verify": "backup.verify",
            "delete": "backup.delete",
            "restore": "backup.restore",
            "adopt": "backup.adopt",
            "keygen": "backup.keygen",
        },
    ),
    "repository": _group(
        "Named repositories: a URL with its credentials and key, for backups and mirrors.",
        {
            "create": "repository.create",
            "list": "repository.list_repositories",
            "show": "repository.show",
            "update": "repository.update",
            "delete": "repository.delete",
        },
    ),
    "mirror": _group(
        "Mirrors: standby copies of volumes in a second cluster.",
        {
            "enable": "mirror.enable",
            "follow": "mirror.follow",
            "list": "mirror.list_mirrors",
            "show": "mirror.show",
            "sync": "mirror.sync",
            "drill": "mirror.drill",
            "demote": "mirror.demote",
            "promote": "mirror.promote",
            "resync": "mirror.resync",
            "disable": "mirror.disable",
        },
    ),
    "metaserver": _group(
        "The servers that keep the metadata.",
        {
            "list": "metaserver.list_metaservers",
            "show": "metaserver.show",
            "add": "metaserver.add",
            "remove": "metaserver.remove",
            "recover": "metaserver.recover",
            "replace": "metaserver.replace",
        },
    ),
    "metadata": _group(
        "Back up and restore the metadata.",
        {
            "backup": "metadata.backup",
            "list": "metadata.list_backups",
            "show": "metadata.show",
            "schedule": "metadata.schedule",
            "unschedule": "metadata.unschedule",
            "restore": "metadata.restore",
        },
    ),
    "share": _group(
        "Shares: file systems that many machines mount over NFS.",
        {
            "create": "share.create",
            "list": "share.list_shares",
            "show": "share.show",
            "resize": "share.resize",
            "update": "share.update",
            "delete": "share.delete",
            "unpublish": "share.unpublish",
        },
    ),
    "gateway": _group(
        "Gateways: services that export volumes over NVMe/TCP, with failover.",
        {
            "export": "gateway.export",
            "allow": "gateway.allow",
            "disallow": "gateway.disallow",
            "move": "gateway.move",
            "unexport": "gateway.unexport",
            "list": "gateway.list_gateways",
            "show": "gateway.show",
            "remove": "gateway.remove",
        },
    ),
    "pool": _group(
        "Pools: replicated space for volumes.",
        {
            "create": "pool.create",
            "grow": "pool.grow",
            "list": "pool.list_pools",
            "show": "pool.show",
            "update": "pool.update",
            "delete": "pool.delete",
        },
    ),
    "chunkserver": _group(
        "The servers that keep the data.",
        {
            "list": "chunkserver.list_chunkservers",
            "show": "chunkserver.show",
            "maintenance": "chunkserver.maintenance",
            "drain": "chunkserver.drain",
            "undrain": "chunkserver.undrain",
            "remove": "chunkserver.remove",
        },
    ),
    "disk": _group(
        "Grow, replace and remove this host's disks.",
        {
            "list": "disk.list_disks",
            "show": "disk.show",
            "grow": "disk.grow",
            "replace": "disk.replace",
            "remove": "disk.remove",
        },
    ),
    "host": _group(
        "List, readdress and remove hosts.",
        {
            "list": "host.list_hosts",
            "show": "host.show",
            "move": "host.move",
            "remove": "host.remove",
        },
    ),
    "security": _group(
        "TLS, the cluster's secret and its certificate authority.",
        {
            "status": "security.status",
            "strict": "security.strict",
            "open": "security.open_cluster",
            "data-tls": "security.data_tls",
            "rotate-secret": "security.rotate_secret",
            "rotate-ca": "security.rotate_ca",
            "ca": "security.ca",
        },
    ),
    "feature": _group(
        "Complete an upgrade.",
        {"list": "feature.list_features", "show": "feature.show", "enable": "feature.enable"},
        hidden=True,
    ),
    "task": _group(
        "Follow backups, loads, flattenings and moves.",
        {
            "list": "task.list_tasks",
            "show": "task.show",
            "wait": "task.wait",
            "retry": "task.retry",
            "cancel": "task.cancel",
        },
    ),
    "copyset": _group(
        "Inspect and recover copysets (replica groups).",
        {
            "list": "copyset.list_copysets",
            "show": "copyset.show_copyset",
            "recover": "copyset.recover",
        },
    ),
    "scrub": _group(
        "Check stored data for corruption, and repair it.",
        {"start": "scrub.start", "status": "scrub.status"},
    ),
    "store": _group(
        "Inspect the files of a stopped chunkserver.",
        {"inspect": "store.inspect", "dump-wal": "store.dump_wal"},
    ),
    "bench": _group(
        "Run benchmarks.",
        {
            "run": "bench.run",
            "compare": "bench.compare",
            "failover": "bench.failover",
        },
    ),
    "node": _group("Check this machine's support for block devices.", {"doctor": "node.doctor"}),
    "internal": _group(
        "For programs of this project.",
        {
            "map-feed": "internal.map_feed",
            "host-services": "internal.host_services",
        },
        hidden=True,
    ),
}
for _name, _verbs in _GROUPS.items():
    app.add_typer(_verbs, name=_name)
