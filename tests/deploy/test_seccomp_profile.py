"""The seccomp profile allows io_uring, and still forbids what a container must not do.

tests/cluster/test_seccomp.py runs the services under the profile.
"""

import json

from harness.chart import CHART

PROFILE = json.loads((CHART / "files/seccomp-io-uring.json").read_text())
RULES = [(name, rule.get("args")) for rule in PROFILE["syscalls"] for name in rule["names"]]
ALLOWED = [name for name, _ in RULES]
UNCONDITIONAL = {name for name, conditions in RULES if not conditions}
FORBIDDEN = """
    acct add_key bpf chroot clock_settime clone3 delete_module finit_module fsmount fsopen
    init_module ioperm iopl kcmp kexec_load keyctl mknod mknodat mount move_mount open_by_handle_at
    open_tree perf_event_open personality pidfd_getfd pivot_root process_madvise process_vm_readv
    process_vm_writev ptrace quotactl reboot request_key setns settimeofday swapon syslog umount2
    unshare userfaultfd
"""


def test_the_profile_is_a_list_of_allowed_calls():
    assert PROFILE["defaultAction"] == "SCMP_ACT_ERRNO"
    assert PROFILE["architectures"]
    assert {rule["action"] for rule in PROFILE["syscalls"]} == {"SCMP_ACT_ALLOW"}
    assert [name for name in UNCONDITIONAL if ALLOWED.count(name) > 1] == []


def test_io_uring_is_allowed_with_any_arguments():
    assert {"io_uring_setup", "io_uring_enter", "io_uring_register"} <= UNCONDITIONAL


def test_dangerous_calls_are_forbidden_or_restricted():
    assert not set(ALLOWED) & set(FORBIDDEN.split())
    assert {"clone", "socket"} <= set(ALLOWED) - UNCONDITIONAL
