"""The command line of tools/bench/measure. It reports errors and signals as `curve` does."""

from __future__ import annotations

import os
import sys

import typer

from curve_py.base.signals import ended_in_order
from curve_py.cli.output import Output
from curve_py.client.discovery.resolve import ENV_SECRET
from curve_py.errors import CurveError

from bench.features.commands import (
    backups,
    everyday,
    gray,
    locality,
    mirror,
    qos,
    rebuild,
    snapshots,
    terabytes,
    tls,
    two_replicas,
    vhost_user,
    year,
)

app = typer.Typer(
    help="Measure single features of Curve on temporary clusters (docs/reference/benchmarks.md).",
    no_args_is_help=True,
    add_completion=False,
    context_settings={"help_option_names": ["-h", "--help"]},
    pretty_exceptions_enable=False,
    rich_markup_mode=None,
)
app.command("everyday")(everyday.run)
app.command("gray")(gray.run)
app.command("rebuild")(rebuild.run)
app.command("snapshots")(snapshots.run)
app.command("terabytes")(terabytes.run)
app.command("backups")(backups.run)
app.command("mirror")(mirror.run)
app.command("year")(year.run)
app.command("qos")(qos.run)
app.command("tls")(tls.run)
app.command("two-replicas")(two_replicas.run)
app.command("vhost-user")(vhost_user.run)
app.command("locality")(locality.run)


def main() -> None:
    # A temporary cluster has its own secret, which its child processes must use too.
    os.environ.pop(ENV_SECRET, None)
    try:
        with ended_in_order():
            app(prog_name="tools/bench/measure")
    except (CurveError, OSError, MemoryError) as error:
        Output(as_json="--json" in sys.argv).error(error)
        sys.exit(1)
