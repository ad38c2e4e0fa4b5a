"""The remedy of a refusal fits the platform and the key of its reader.

status/test_kubernetes_remedies.py keeps host commands out of Pods; this file checks the reverse.
"""

import ast
import re

import pytest
from harness.commands.core import run
from harness.commands.publications import EXCLUSIVE, made_state, new_id
from harness.paths import ROOT

from curve_py.access.key import Role
from curve_py.access.remedies import can_run, commands_in, remedy_for
from metaserver.features.attachments.commands.attaching import AttachVolume
from metaserver.features.attachments.commands.publications import PublishVolume
from metaserver.features.volumes.commands.lifecycle import DeleteVolume

KUBERNETES = re.compile(r"kubectl|\b[Hh]elm\b|\bPods?\b|\b(the|its) pods\b|chart's")
# The functions that may speak of Kubernetes without `by_place`, and why.
ONLY_KUBERNETES = {
    "they ask whether the node belongs to Kubernetes": {
        "volumes/records.py:freeing",
        "commands/publications.py:add_publication",
        "reconciling/access.py:review_publications",
    },
    "they are about a namespace, or about a keyring that the operator manages": {
        "policies/changes.py:_selector",
        "access/security.py:change",
        "host/shutting_out.py:replace_secret",
    },
    "it offers both ways, because a client does not know the platform": {
        "cluster/dashboard.py:_notes",
    },
    "only the CSI driver publishes shares and mounts claims": {
        "commands/shares.py:publish_share",
        "commands/shares.py:delete_directory",
        "commands/lifecycle.py:_check_share_unused",
        "commands/renaming.py:_check_unused",
        "commands/clones.py:check_unused",
        "volume/repair.py:_latest",
        "volume/repair.py:_progress",
    },
}
ABOUT_PODS = ("login_rpc.py", "pod_tokens.py", "settings.py")


def texts(node, function=""):
    """Yields each string with its function. Docstrings and words for Kubernetes are left out."""
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
        function = function or node.name
    if isinstance(node, ast.Call) and ast.unparse(node.func) == "by_place":
        yield from texts(node.args[0], function)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield function, node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from texts(child, function)


@pytest.fixture(scope="module")
def sources():
    packages = "metaserver", "node_agent", "csi_driver", "curve_py/cli", "curve_py/host"
    paths = (path for package in packages for path in (ROOT / package).rglob("*.py"))
    return [(path, *each) for path in paths for each in texts(ast.parse(path.read_text()))]


def test_what_hosts_run_speaks_of_kubernetes_only_to_its_users(sources):
    found = {
        f"{path.parent.name}/{path.name}:{function}"
        for path, function, text in sources
        if KUBERNETES.search(text)
        and path.name not in ABOUT_PODS
        and not path.is_relative_to(ROOT / "csi_driver")
    }
    assert found == set().union(*ONLY_KUBERNETES.values()), "use by_place(), or ask about the node"


def test_a_projects_key_reads_its_events_and_its_project_but_is_no_admin_of_the_cluster():
    commands = ("events", "project show", "key list", "project update", "pool grow")
    assert [c for c in commands if can_run(Role.ADMIN, "", c, "shop")] == ["events", "project show"]
    assert not any(can_run(Role.ADMIN, "p", each) for each in commands)
    assert "Ask an admin" in remedy_for(Role.ADMIN, "", "Run `curve project update a`.", "shop")


def test_no_text_asks_for_an_admin_where_a_provisioner_is_enough(sources):
    for path, _, text in sources:
        if "admin's key" in text and (named := commands_in(text)):
            assert not all(can_run(Role.PROVISIONER, "", each) for each in named), (path, text)


def test_the_metaserver_recognizes_each_command_in_a_sentence(sources):
    """The scheduler's notes are left out, because they describe a state and are no remedies."""
    for path, _, text in sources:
        if path.is_relative_to(ROOT / "metaserver") and "scheduler" not in path.parts:
            assert not re.search(r"(?<![`:])[ (]curve [a-z]", text), f"use backticks in {path}"


@pytest.mark.parametrize(
    ("role", "pool", "remedy", "first"),
    [
        (Role.NODE, "", "See: curve task list", "`curve task list`, which takes a viewer's key"),
        (Role.VIEWER, "", "Run `curve policy resume p`.", "takes a provisioner's key"),
        (Role.NODE, "", "`curve task list`, `curve task cancel 1`", "takes a provisioner's key"),
        (Role.VIEWER, "", "`curve task cancel 1`, `curve pool grow p`", "admin.*`curve pool grow`"),
        (Role.ADMIN, "p", "Run `curve join --gateway`.", "Ask an admin.*`curve join`"),
        (Role.PROVISIONER, "p", "Run `curve policy resume p`.", ""),
        (Role.ADMIN, "", "Run `curve pool grow p`.", ""),
        (Role.NODE, "", "Run `curve volume publish v` with a provisioner's key.", ""),
        (Role.VIEWER, "", "Run `kubectl exec m -- curve pool grow p`.", ""),
    ],
)
def test_a_key_is_referred_to_the_weakest_role_that_is_enough(role, pool, remedy, first):
    told = remedy_for(role, pool, remedy)
    assert re.search(first, told.removesuffix(remedy)) if first else told == remedy
    assert remedy_for(role, pool, told) == told


@pytest.mark.parametrize("is_attached", [False, True])
@pytest.mark.parametrize("on_kubernetes", [False, True])
def test_the_node_of_a_publication_decides_the_words(is_attached, on_kubernetes):
    state = made_state()
    run(state, PublishVolume(new_id(), 5, 1, "n1", EXCLUSIVE, False))
    if is_attached:
        run(state, AttachVolume(new_id(), 6, "v", 0, EXCLUSIVE, "agent", False, "n1", True))
    if not on_kubernetes:
        del state.nodes["n1"]  # a host with a key, beside a node of Kubernetes
    deleting = run(state, DeleteVolume(new_id(), "v", 0, False))
    assert ("is attached" in deleting.message) == is_attached
    for refusal in (deleting, run(state, PublishVolume(new_id(), 8, 1, "n2", EXCLUSIVE, False))):
        assert ("pods" in refusal.remedy) == on_kubernetes
        assert "`curve volume unpublish v" in refusal.remedy
