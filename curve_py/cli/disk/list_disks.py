"""curve disk list."""

from curve_py.cli.cluster import host_options as shared
from curve_py.cli.options import JsonOption, WideOption
from curve_py.cli.output import Output
from curve_py.client.discovery.host_layout import Layout
from curve_py.parsing.sizes import format_size


def run(
    wide: WideOption = False,
    root: shared.RootOption = None,
    json: JsonOption = False,
) -> None:
    """List the disks of this host, with the state of their stores."""
    from curve_py.cli.disk.fields import disk_fields  # too slow for a --help
    from curve_py.host.disks import live_disks
    from curve_py.host.host import open_host

    output = Output(json, wide)
    with open_host(Layout(root), output.note, start=False) as host:
        disks = [disk_fields(host, each) for each in live_disks(host.layout, host.record.disks)]
    output.table(
        {"disks": disks},
        ("name", "state", "#used", "#size", "+store", "path"),
        [
            (
                disk["service"],
                disk["state"],
                format_size(disk["used_bytes"]),
                format_size(disk["size_bytes"]),
                disk["store_id"] or "-",
                disk["path"],
            )
            for disk in disks
        ],
        empty="This host has no disks; add one with `curve join --disk`.",
    )
