"""Curve's Identify data and log pages beside those of the kernel's target, field by field.

differences.toml gives the reason for each field that differs. All values are written to
comparison-*.txt in the directory of logs.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from vm.nvme.initiator import Initiator, Target
from vm.nvme.kernel_target import kernel_target
from vm.nvme.nvme_bed import VOLUME_BYTES

DIFFERENCES = tomllib.loads(Path(__file__).with_name("differences.toml").read_text())


def flattened(name: str, value: Any) -> Iterator[tuple[str, Any]]:
    if not isinstance(value, dict | list):
        yield name, value
        return
    for key, part in value.items() if isinstance(value, dict) else enumerate(value):
        yield from flattened(f"{name}.{str(key).strip()}".lstrip("."), part)


def fields_of(host: Initiator, target: Target) -> dict[str, Any]:
    """By names such as id-ctrl.mdts, which are those of nvme-cli."""
    disk = host.connect(target)
    commands = ("id-ctrl", "id-ns", "list-ns", "nvm-id-ctrl", "smart-log")
    pages = {command: host.json(f"{command} {disk.path}") for command in commands}
    descriptors = host.json(f"ns-descs {disk.path}")["ns-descs"]
    pages["ns-descs"] = {each["type"]: each[each["type"]] for each in descriptors}
    pages["error-log"] = host.json(f"error-log {disk.path}")["errors"][0]
    pages["fw-log"] = host.json(f"fw-log {disk.path}")[disk.name]
    pages["changed-ns-list-log"] = host.shell(f"nvme changed-ns-list-log {disk.path}").strip()
    effects = host.shell(f"nvme effects-log /dev/{disk.controller} --csi=0")
    pages["effects-log"] = dict(re.findall(r"\[(.*)\] (\w+)", effects))
    if pages["id-ctrl"]["anacap"]:
        pages["ana-log"] = host.json(f"ana-log {disk.path}")
    records = host.json(f"discover {target.options}")["records"]
    pages["discover"] = next(record for record in records if record["subnqn"] == target.nqn)
    pages["discover"]["subtypes"] = ", ".join(sorted({record["subtype"] for record in records}))
    host.disconnect_all()
    return dict(flattened("", pages))


def reasons_of(*sections: str) -> dict[str, str]:
    entries = [entry for section in sections for entry in DIFFERENCES[section]]
    return {field: entry["reason"] for entry in entries for field in entry["fields"]}


def is_within(name: str, field: str) -> bool:
    return f"{name}.".startswith(f"{field}.")


@pytest.mark.parametrize("kind", ["single", "gateway"])
def test_each_difference_from_nvmet_has_a_reason(request, bed, volume, host, kind):
    with kernel_target(host, VOLUME_BYTES) as target:
        theirs = fields_of(host, target)
    if kind == "single":
        ours = fields_of(host, bed.export(volume))
    else:
        ours = fields_of(host, bed.export_by(request.getfixturevalue("gateways"), volume)[0])
    reasons = reasons_of("varying", "always", kind)
    lines, different, unexplained = [], [], []
    for name in ours | theirs:
        line = f"{name}: Curve {ours.get(name)!r}, nvmet {theirs.get(name)!r}"
        if ours.get(name) != theirs.get(name):
            different.append(name)
            if found := [text for field, text in reasons.items() if is_within(name, field)]:
                line += f"\n    {found[-1]}"
            else:
                unexplained.append(line)
        lines.append(f"{line}\n")
    (bed.logs / f"comparison-{kind}.txt").write_text("".join(lines))
    print(f"\n{len(different)} of {len(lines)} fields differ")
    assert not unexplained, "\n".join(unexplained)
    for field in reasons_of("always", kind):
        assert any(is_within(name, field) for name in different), f"{field} no longer differs"
