"""The command line as people meet it: on a terminal of 80 columns, and with limited keys."""

import json
import os
import pty
import re
import sys
from types import SimpleNamespace

import pytest
from harness.claims import claim_labels
from harness.keyed_cluster import keyed_cluster
from harness.wait import eventually

from curve_py.access.key import Role
from curve_py.access.remedies import can_run
from curve_py.backup.catalog import BackupCatalog
from curve_py.cli.main import main
from curve_py.proto.share_pb2 import CreateShareRequest

MIB = 1 << 20
PVC = "pvc-0f8fad5b-d9cb-469f-a165-70867728950e"
ESCAPE = "\x1b[7m\x9b\nMARK"


@pytest.fixture(scope="module")
def cluster():
    with keyed_cluster("--metaservers", "1") as running:
        running.root.create_pool("own", copyset_count=1, trash_time="1d")
        running.root.update_pool(trash_time="1d")
        yield running


@pytest.fixture
def curve(cluster, capsys):
    """Returns both streams. With `key`, it is the user of that key on another machine."""

    def run(line, code=0, key=""):
        where = [] if "keygen" in line else ["--dir", str(cluster.directory)]
        if key:
            address = cluster.described.metaservers[0].grpc_address
            where = ["--metaservers", address, "--secret", str(cluster.key_file(key))]
        found = main([*line.split(), *where])
        printed = capsys.readouterr()
        assert code in (found, None), printed
        return printed.out + printed.err

    return run


@pytest.fixture(autouse=True)
def home(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


@pytest.fixture
def on_terminal(monkeypatch):
    """Call it to get a terminal of 80 columns; it returns the keyboard."""
    keyboard, line = pty.openpty()

    def begin():
        monkeypatch.setenv("COLUMNS", "80")
        monkeypatch.setattr(sys, "stdin", typed)
        monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
        return lambda text: os.write(keyboard, text.encode())

    with open(line) as typed:
        yield begin
    os.close(keyboard)


def test_tables_fit_and_keep_names_whole(cluster, curve, on_terminal):
    cluster.root.volumes().create(PVC, "64MiB", labels=claim_labels(PVC, "shop/orders-postgres-0"))
    curve(f"snapshot create {PVC}@nightly")
    on_terminal()
    for noun in ("volume", "snapshot", "chunkserver", "host", "metaserver", "pool", "copyset"):
        table = curve(f"{noun} list").splitlines()
        assert max(len(line) for line in table if "  " in line) <= 80, table
    assert len(curve("chunkserver list").splitlines()) == 4
    assert {PVC, "healthy"} <= set(re.split(r"[\s;]+", curve("volume list")))
    store = cluster.root.chunkservers()[0]
    assert store.store_id not in curve("chunkserver list")
    for line in ("chunkserver list --wide", f"host show {store.server}", "pool show"):
        assert store.store_id in curve(line)
    assert "leader" in curve("metaserver show metaserver-1")
    assert "chunkserver-2" in curve("chunkserver show chunkserver-2")
    assert "guards" in curve("feature show guards")


def test_show_finds_what_list_lists(cluster, curve, tmp_path):
    cluster.client("shown", "viewer")
    assert re.search("role +viewer", curve("key show shown"))
    assert "curve key list" in curve("key show other", 1)
    curve("volume create saved 1MiB")
    curve("snapshot create saved@1")
    task = json.loads(curve(f"backup create saved@1 --to {tmp_path}/r --wait --json"))["task"]
    assert re.search("state +done", curve(f"task show {task['task_id']}"))
    curve(f"backup keygen {tmp_path}/key")
    made = curve(f"metadata backup --to {tmp_path}/r --key-file {tmp_path}/key --json")
    name = json.loads(made)["backup"]["name"]
    assert re.search("encrypted +yes", curve(f"metadata show {name} --from {tmp_path}/r"))


def test_lists_filter_and_deletions_take_several_names(curve):
    def names(options):
        return [
            each["name"] for each in json.loads(curve(f"volume list {options} --json"))["volumes"]
        ]

    curve("volume create a 1MiB --label team=red")
    curve("volume create b 1MiB --label team=blue --pool own")
    assert "3 MiB" in curve("volume resize a +2M")
    assert [
        names(each) for each in ("-l team", "-l team,team!=red", "-l team=red", "--pool own")
    ] == [
        ["a", "b"],
        ["b"],
        ["a"],
        ["b"],
    ]
    assert "no pool 'onw'" in curve("volume list --pool onw", 1)
    results = json.loads(curve("volume delete a b --json"))["results"]
    assert [each["deleted"] for each in results] == ["a", "b"]
    assert "team=red" in curve("trash show a")
    assert "no volume 'c'" in curve("trash purge a c", 1)
    assert "2 volumes" in curve("trash purge a b")


def test_rollback_and_purge_ask_on_a_terminal(cluster, curve, on_terminal):
    curve("volume create asked 1MiB")
    curve("snapshot create asked@1")
    assert "?" not in curve("snapshot rollback asked@1")
    press = on_terminal()
    press("\ny\nno\n")
    assert "Nothing was changed" in curve("snapshot rollback asked@1", 1)
    assert "[y/N]" in curve("snapshot rollback asked@1")
    press("n\n")
    assert "Delete asked@1 for good?" in curve("snapshot delete asked@1", 1)
    assert "[y/N]" not in curve("snapshot delete asked@1 --yes")
    press("n\n")
    assert "Delete 'asked' for good?" in curve("volume delete asked --skip-trash", 1)
    assert "[y/N]" not in curve("volume delete asked")
    press("no\n")
    assert "all its volumes?" in curve("down --delete", 1)
    press("no\n")
    curve("trash purge asked", 1)
    assert "[y/N]" not in curve("trash purge asked --yes")


@pytest.mark.parametrize("noun", ["volume", "share"])
def test_a_deletion_names_the_claim_and_asks_on_a_terminal(cluster, curve, on_terminal, noun):
    labels = {"kubernetes.claim": "shop/db"}
    for name in ("scripted", "answered", "confirmed"):
        if noun == "volume":
            cluster.root.volumes().create(name, MIB, labels=claim_labels(name, "shop/db"))
        else:
            request = CreateShareRequest(name=name, size_bytes=512 * MIB, labels=labels)
            cluster.root.client.call("CreateShare", request)
    delete = f"{noun} delete --skip-trash"
    assert "claim shop/db" in curve(f"{delete} scripted")
    press = on_terminal()
    press("\ny\n")
    assert "claim shop/db" in curve(f"{delete} answered", 1)
    assert "[y/N]" in curve(f"{delete} answered")
    assert "[y/N]" not in curve(f"{delete} confirmed --yes")


@pytest.fixture
def meanwhile(curve, on_terminal, monkeypatch):
    """Runs a command line, makes a change while its question is open, and then answers yes."""

    def run(line, change, code=1):
        def answer():
            change()
            return "y\n"

        on_terminal()
        monkeypatch.setattr(sys, "stdin", SimpleNamespace(isatty=lambda: True, readline=answer))
        printed = curve(line, code)
        assert "[y/N]" in printed
        return printed

    return run


def test_an_answer_counts_only_for_the_snapshot_and_backup_in_question(
    cluster, meanwhile, tmp_path
):
    root, url = cluster.root, tmp_path.as_uri()
    root.volumes().create("raced", MIB)
    root.snapshots().create("raced@1")

    def retake():
        root.snapshots().delete("raced@1")
        root.snapshots().create("raced@1")

    for verb in ("delete", "rollback"):
        assert "Another snapshot has taken" in meanwhile(f"snapshot {verb} raced@1", retake)

    def back_up():
        root.transfers().wait(root.backups().create("raced@1", url).task_id)

    def replace_backup():
        BackupCatalog(url).delete("raced@1")
        retake()
        back_up()

    back_up()
    assert "no backup" in meanwhile(f"backup delete raced@1 --from {url}", replace_backup)
    assert "is deleted" in meanwhile(f"backup delete raced@1 --from {url}", lambda: None, 0)


def test_an_answer_counts_only_for_the_volume_and_the_trash_in_question(cluster, meanwhile):
    root, volumes = cluster.root, cluster.root.volumes()
    root.create_pool("fickle", copyset_count=1, trash_time="1d")

    def create():
        return volumes.create("held", MIB, pool="fickle", labels=claim_labels("held", "shop/db"))

    def replace():
        volumes.delete("held", skip_trash=True)
        create()

    create()
    assert "Another volume has taken" in meanwhile("volume delete held", replace)
    said = meanwhile("volume delete held", lambda: root.update_pool("fickle", trash_time="1h"))
    assert "stays in the trash for 1d" in said
    assert "another trash time" in said
    volume_id = volumes.get("held").volume_id
    meanwhile("volume delete held", lambda: None, 0)

    def use_again():
        root.trash().restore(volume_id)
        volumes.delete("held")

    assert "restored and deleted again" in meanwhile("trash purge held", use_again)
    assert "1 volume is deleted" in meanwhile("trash purge held", lambda: None, 0)


def test_a_policy_asks_before_protection_ends(cluster, curve, meanwhile):
    root, mistype = cluster.root, "policy update gold --label tier=glod"

    def add(name):
        root.volumes().create(name, MIB, labels={"tier": "gold"})

    add("gold-1")
    root.policies().create("gold", labels="tier=gold", every="1d")
    assert "will no longer protect 1 volume" in curve(mistype)  # a script is only warned
    assert "Warning" not in curve("policy update gold --label tier=gold")
    assert "The loss has changed" in meanwhile(mistype, lambda: add("gold-2"))
    assert "replaced meanwhile" in meanwhile(mistype, lambda: root.policies().put("gold", keep=9))
    assert root.policies().get("gold").volume_count == 2
    meanwhile(mistype, lambda: None, 0)
    assert root.policies().get("gold").volume_count == 0
    root.policies().delete("gold")


def test_copies_of_an_encrypted_volume_keep_its_label(cluster, curve, tmp_path):
    curve("volume create luks 1MiB --encrypted --label owner=ada")
    curve("snapshot create luks@1")
    curve(f"backup create luks@1 --to file://{tmp_path}/backups")
    curve(f"backup restore luks@1 luks-restored --from file://{tmp_path}/backups --wait")
    curve("volume clone luks luks-cloned")
    curve("volume clone luks@1 luks-moved --pool own")
    curve("snapshot rollback luks@1")
    volumes = cluster.root.volumes()
    assert volumes.get("luks").labels == {"encryption": "luks2", "owner": "ada"}
    for name in ("luks-restored", "luks-cloned", "luks-moved", "luks@1"):
        kept = {"owner": "ada"} if name == "luks-restored" else {}
        assert volumes.get(name).labels == {"encryption": "luks2"} | kept, name
    curve("volume delete luks luks-restored luks-cloned luks-moved --skip-trash")


def test_stored_text_does_not_control_the_terminal(cluster, curve):
    volumes = cluster.root.volumes()
    volumes.create("marked", MIB, labels=claim_labels("marked", ESCAPE))
    with volumes.open("marked", holder=ESCAPE):
        for line in ("list", "show marked", "show marked --json", "attachments", "delete marked"):
            printed = curve(f"volume {line}", None)
            assert "MARK" in printed
            assert not re.search("[\x1b\x9b]|\nMARK", printed), line
    assert json.loads(curve("volume show marked --json"))["claim"] == ESCAPE


def test_a_limited_key_gets_its_own_lists_and_can_undo(cluster, curve):
    cluster.client("tenant", "provisioner", pool="own")
    cluster.client("n1", "node")
    curve("volume create twin 1MiB")
    curve("volume delete twin")
    curve("volume create twin 2MiB", key="tenant")
    undo = curve("volume delete twin", key="tenant").partition("run: curve ")[2]
    curve(undo, key="tenant")
    curve("volume delete twin", key="tenant")
    curve("trash restore twin", key="tenant")
    assert "There are no volumes" in curve("volume list", key="n1")
    curve("volume publish twin --node n1")
    assert "healthy" in curve("volume show twin", key="n1")
    assert "Ask an admin" in curve("volume delete twin", 1, key="n1")


def test_the_remedies_about_a_publication_work_without_kubernetes(cluster, curve):
    def follow(refusal):
        assert not re.search("pods|kubernetes|is attached|admin's", refusal, re.IGNORECASE)
        curve(re.search("`curve (.*?)`", refusal)[1], key="provider")

    cluster.client("provider", "provisioner")
    cluster.client("app1", "node")
    curve("volume create lent 1MiB")
    refusal = curve("volume show lent", 1, key="app1")
    assert "with a provisioner's key" in refusal
    follow(refusal)
    curve("volume show lent", key="app1")
    assert "takes a provisioner's key" in curve("volume delete lent", 1, key="app1")
    follow(curve("volume delete lent", 1, key="provider"))
    curve("volume delete lent --skip-trash", key="provider")


def test_the_table_of_remedies_agrees_with_the_metaservers(cluster, curve):
    lines = (
        "status, events, key list, volume list, volume attachments, pool list, trash list, "
        "task list, share list, host list, scrub status, volume delete none, volume check none, "
        "volume headroom none, snapshot create none@1, task cancel 999, pool delete none, "
        "gateway remove none, mirror demote none, feature enable, protection, policy list, "
        "policy pause none, policy run none, repository list, disk list, metaserver list, "
        "feature list, security status, volume unpublish none"
    )
    for role, pool in ("viewer", ""), ("provisioner", ""), ("admin", "own"), ("node", ""):
        cluster.client(f"as-{role}", role, pool=pool)
        for line in lines.split(", "):
            printed = curve(f"{line} --json", None, key=f"as-{role}")
            if can_run(Role(role), pool, "curve " + " ".join(line.split()[:2])):
                assert '"forbidden"' not in printed, (role, line)
            else:
                assert '"error"' in printed, (role, line)


def test_health_and_space_follow_a_dead_chunkserver(cluster, curve):
    """Comes last, because the chunkserver stays down."""
    volume_id = cluster.root.volumes().create("used", 64 * MIB).volume_id
    with cluster.root.volumes().open("used") as volume:
        volume.write(0, b"u" * 2 * MIB)
    eventually(lambda: re.search("used +2 MiB", curve("volume show used")))
    cluster.crash("chunkserver-3")
    eventually(lambda: cluster.root.volumes().conditions([volume_id])[0].health == "at risk")
    assert re.search("used .* ~2 MiB +at risk", curve("volume list"))
    cluster.client("watcher", "viewer")
    eventually(lambda: "Ask an admin" in curve("health", 1, key="watcher"))
