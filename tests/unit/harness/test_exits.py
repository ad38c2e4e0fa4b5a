"""A process has exited only when its last thread has."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest
from harness.programs.exits import has_exited, kill_and_wait
from harness.wait import eventually

OUTLIVES_ITS_MAIN_THREAD = """
import ctypes, signal, socket, threading
listener = socket.create_server(("127.0.0.1", 0))
threading.Thread(target=signal.pause).start()
print(listener.getsockname()[1], flush=True)
ctypes.CDLL(None).pthread_exit(None)
"""


def test_a_zombie_whose_other_thread_holds_a_port_has_not_exited():
    command = [sys.executable, "-c", OUTLIVES_ITS_MAIN_THREAD]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            address = "127.0.0.1", int(process.stdout.readline())
            eventually(lambda: ") Z " in Path(f"/proc/{process.pid}/stat").read_text())
            socket.create_connection(address).close()
            assert not has_exited(process.pid)

            kill_and_wait(process.pid)
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection(address)
        finally:
            process.kill()
    assert has_exited(process.pid)
