"""A user namespace in which arm64 programs run under qemu-user.

Since Linux 6.7, a user namespace has binfmt_misc handlers of its own. The emulator is registered
only there, and its package is only unpacked, because installing it registers it for the machine.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.kubernetes.bed.commands import BedError, run

_HANDLERS = "/proc/sys/fs/binfmt_misc"


@contextmanager
def arm64_namespace(qemu_root: Path) -> Iterator[list[str]]:
    """Yields the prefix that runs a command in the namespace. Needs root.

    `qemu_root` is the unpacked package qemu-user-static.
    """
    handler = (qemu_root / "usr/lib/binfmt.d/qemu-aarch64.conf").read_text()
    handler = handler.strip().replace(":/usr/", f":{qemu_root}/usr/")
    # The namespace lives until the holder's input closes.
    command = ["unshare", "--user", "--mount", "sh", "-c", "echo; read line"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout
        if not holder.stdout.readline():
            raise BedError("cannot create a user namespace; see sysctl user.max_user_namespaces")
        for name in ("uid_map", "gid_map"):
            Path(f"/proc/{holder.pid}/{name}").write_text("0 0 65536\n")
        enter = ["nsenter", f"--target={holder.pid}", "--user", "--mount"]
        try:
            run(*enter, "mount", "-t", "binfmt_misc", "binfmt_misc", _HANDLERS)
        except BedError as error:
            raise BedError(f"a private binfmt_misc needs Linux 6.7 or later: {error}") from None
        run(*enter, "tee", f"{_HANDLERS}/register", stdin=handler)
        # Only the owner of a PID namespace may mount /proc.
        yield [*enter, "unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
