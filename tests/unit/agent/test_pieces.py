"""The agent's parts that need no kernel: records, descriptors handed over, settings, the holder."""

from __future__ import annotations

import os
import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from harness.wait import TEST_SECONDS, eventually

from curve_py.client import AttachmentInfo, AttachMode
from curve_py.errors import ConfigError, ConflictError
from curve_py.service import memory
from curve_py.service.config import load_settings
from node_agent import handover, holder
from node_agent.identity import load_identity
from node_agent.records import Record, Records
from node_agent.settings import AgentSettings

TYPES = ("fuse", "nbd")
RECORD = Record(7, "data", "9f2c", "fuse", 3, False, True, 11, 12, 13)


def test_records_are_found_again(tmp_path: Path) -> None:
    records = Records(tmp_path)
    records.make()
    records.save(RECORD, "/dev/loop3")
    other = Record(2, "b", "aaaa", "fuse", 4, True, False, 1, 1, 1)
    records.save(other, "/dev/loop4")
    records.save(other, "/dev/loop5")  # again
    assert Records(tmp_path).load(TYPES) == [other, RECORD]
    assert os.readlink(records.link("9f2c")) == "/dev/loop3"
    assert os.readlink(records.link("aaaa")) == "/dev/loop5"
    records.remove("9f2c")
    records.remove("9f2c")
    assert records.load(TYPES) == [other]
    assert not os.path.lexists(records.link("9f2c"))


@pytest.mark.parametrize("content", ["", "{", "[]", '{"volume_id": 1}', '{"more": 1}'])
def test_a_damaged_record_hides_no_other(tmp_path: Path, content: str) -> None:
    records = Records(tmp_path)
    records.make()
    records.save(RECORD, "/dev/loop3")
    (tmp_path / "records" / "0000.json").write_text(content)
    assert records.load(TYPES) == [RECORD]
    assert (tmp_path / "records" / "0000.json").exists()
    records.check("9f2c")
    with pytest.raises(ConflictError):
        records.check("0000")


def test_a_record_of_a_type_that_is_not_known_is_as_if_damaged(tmp_path: Path) -> None:
    records = Records(tmp_path)
    records.make()
    records.save(RECORD, "/dev/loop3")
    assert records.load(["nbd"]) == []
    assert records.unread == {"9f2c"}


def test_an_agent_knows_its_attachments(tmp_path: Path) -> None:
    """From those of others that call their node the same, also where it is older than ids."""
    agents = {}
    for name in ("new", "other", "updated"):
        (tmp_path / name).mkdir()
        if name == "updated":
            Records(tmp_path / name).make()
        agents[name] = load_identity(tmp_path / name, "n" * 192)
        assert load_identity(tmp_path / name, "n" * 192) == agents[name]
    holders = {name: agent.holder for name, agent in agents.items()}
    holders["former"] = "node n agent pid 7"

    def owned(name: str, node_id: str = "n" * 192) -> list[str]:
        return [
            each
            for each, text in holders.items()
            if agents[name].owns(
                AttachmentInfo(1, 1, AttachMode.EXCLUSIVE, True, text, 1, node_id=node_id)
            )
        ]

    assert all(len(text) <= 128 for text in holders.values())
    assert (owned("new"), owned("other")) == (["new"], ["other"])
    assert owned("updated") == ["updated", "former"]
    assert owned("updated", "m") == []


def test_descriptors_go_to_the_holder_and_back() -> None:
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    read, write = os.pipe()
    worker = handover.Holder(theirs)
    worker.put("a", write, 7)
    os.close(write)  # the worker is killed
    message = handover.receive(ours)
    assert message is not None
    assert message[0] == {"is": "put", "key": "a", "attached_at_ms": 7}
    handover.send(ours, {"is": "held", "key": "a"}, message[1])
    handover.send(ours, {"is": "end"})
    kept = worker.held()
    assert handover.receive(ours) == ({"is": "get"}, -1)
    os.write(kept["a"], b"x")
    assert os.read(read, 1) == b"x"
    ours.close()
    worker.put("b", read, 7)  # nobody is there: no error
    assert not worker.is_there
    for descriptor in (read, kept["a"], message[1]):
        os.close(descriptor)


WORKER = """
import os, sys, time
from node_agent.handover import Holder
holder = Holder.inherited()
held = holder.held()
inodes = [os.fstat(fd).st_ino for fd in held.values()]
if not held:
    descriptor = os.open(sys.argv[1], os.O_RDONLY)
    holder.put("key", descriptor, 7)
holder.serving()
with open(sys.argv[1], "a") as log:  # last, because the test sends its signal when it sees the line
    print(os.getpid(), *inodes, file=log)
while True:
    time.sleep(1)
"""


def lines(path: Path, count: int) -> list[list[int]]:
    return eventually(
        lambda: [list(map(int, line.split())) for line in path.read_text().splitlines()],
        holds=lambda found: len(found) >= count,
    )


def test_a_worker_that_is_killed_has_a_successor_with_its_descriptors(tmp_path: Path) -> None:
    (tmp_path / "fake_worker.py").write_text(WORKER)
    log = tmp_path / "log"
    log.write_text("")
    program = (
        "import sys; from node_agent import holder; "
        f"holder.WORKER_MODULE = 'fake_worker'; sys.exit(holder.Supervisor([{str(log)!r}]).run())"
    )
    # Where the worker's module is found.
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    running = subprocess.Popen([sys.executable, "-c", program], env=environment)
    try:
        (first,) = lines(log, 1)
        assert len(first) == 1
        os.kill(first[0], signal.SIGKILL)
        second = lines(log, 2)[1]
        assert second[1:] == [log.stat().st_ino]
        running.send_signal(signal.SIGHUP)
        third = lines(log, 3)[2]
        assert third[0] != second[0]
        assert third[1:] == [log.stat().st_ino]
        running.terminate()
        assert running.wait(30) == 0
        assert not Path(f"/proc/{third[0]}").exists()
    finally:
        running.kill()
        running.wait()


RESIZING_WORKER = """
import os, signal, sys, time
from node_agent.handover import Claim, Holder
def say(number):
    with open(sys.argv[1] + "/log", "a") as log:
        print(number, file=log)
holder = Holder.inherited()
holder.claim(Claim(sys.argv[1], "", 0, True))
holder.serving()
signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})
with holder.kill_deferred():
    say(os.getpid())
    signal.sigwait({signal.SIGUSR1})
    say(0)
time.sleep(600)
"""


def test_a_reload_waits_while_the_worker_must_not_die(tmp_path: Path) -> None:
    (tmp_path / "fake_worker.py").write_text(RESIZING_WORKER)
    log = tmp_path / "log"
    log.write_text("")
    program = (
        "import sys; from node_agent import holder; holder.WORKER_MODULE = 'fake_worker'; "
        "sys.exit(holder.Supervisor(sys.argv[1:]).run())"
    )
    environment = {**os.environ, "PYTHONPATH": str(tmp_path)}
    running = subprocess.Popen(
        [sys.executable, "-c", program, tmp_path], env=environment, start_new_session=True
    )
    try:
        ((first,),) = lines(log, 1)
        running.send_signal(signal.SIGHUP)
        waits = re.compile(rf"-> FLOCK +ADVISORY +WRITE +{running.pid} ")

        def is_waiting() -> bool:
            if waits.search(Path("/proc/locks").read_text()):
                return True
            assert len(lines(log, 1)) == 1, "the worker was replaced"
            return False

        eventually(is_waiting, seconds=TEST_SECONDS)
        os.kill(first, signal.SIGUSR1)
        _, (finished,), (second,) = lines(log, 3)
        assert finished == 0
        assert second != first
    finally:
        os.killpg(running.pid, signal.SIGKILL)
        running.wait()


def test_a_worker_that_never_served_ends_the_agent(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(holder, "WORKER_MODULE", "node_agent.no_such_module")
    caught = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
    before = {number: signal.getsignal(number) for number in caught}
    try:
        assert holder.Supervisor([]).run() == 1
    finally:
        signal.set_wakeup_fd(-1)
        for number, handler in before.items():
            signal.signal(number, handler)


def test_the_holder_prepares_its_memory_before_a_worker_starts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The worker inherits it, and need not wait for memory while it is starting."""
    done: list[str] = []
    monkeypatch.setattr(sys, "argv", ["curve-agent"])
    monkeypatch.setattr(memory, "prepare", lambda: done.append("memory"))
    monkeypatch.setattr(holder, "set_up_logging", lambda *_: None)
    monkeypatch.setattr(holder, "Signals", lambda: None)
    monkeypatch.setattr(holder.Supervisor, "run", lambda _: done.append("worker") or 0)
    assert holder.main() == 0
    assert done == ["memory", "worker"]


def test_a_lock_that_cannot_be_opened_is_named(tmp_path: Path) -> None:
    (tmp_path / "lock").mkdir()
    secret = tmp_path / "secret"
    secret.touch(0o600)
    secret.write_text("ab" * 32)
    options = ["--secret-file", secret, "--directory", tmp_path, "--metaservers", "127.0.0.1:1"]
    command = [Path(sys.executable).with_name("curve-agent"), *options]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert f"curve-agent: Is a directory: {tmp_path}/lock." in done.stderr


def test_settings(tmp_path: Path) -> None:
    options = ["--secret-file", "s", "--metaservers", "a:1", "--directory"]
    settings = load_settings(AgentSettings, "curve-agent", "", [*options, str(tmp_path)])
    assert settings.control_socket == tmp_path / "agent.sock"
    assert settings.node_id
    with pytest.raises(ConfigError, match="longer than 107 bytes"):
        load_settings(AgentSettings, "curve-agent", "", [*options, "/" + "x" * 110])


def test_what_memory_may_not_be_locked_or_spared_is_said() -> None:
    script = """
from pathlib import Path
from curve_py.service import memory
missing = " ".join(memory.prepare())
locked = [l for l in Path("/proc/self/status").read_text().splitlines() if l.startswith("VmLck")]
assert ("cannot be locked" in missing) != (int(locked[0].split()[1]) > 0), (missing, locked)
spared = Path("/proc/self/oom_score_adj").read_text().strip() == "-999"
assert ("does not spare" in missing) != spared, missing
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
