"""Allowed hosts and DH-HMAC-CHAP, with keys that nvme-cli has created."""

from __future__ import annotations

import dataclasses
import itertools

import pytest
from vm.common import programs
from vm.nvme.initiator import DIGESTS, HOST_NQN

ALLOW = f"--allow-host {HOST_NQN}"


@pytest.fixture
def new_key(tmp_path):
    """Creates a file with a key. `transform` is 0 for none, or 1 to 3 for SHA-256 to SHA-512."""
    numbers = itertools.count()

    def create(transform=0, length=32):
        path = tmp_path / f"key{next(numbers)}"
        programs.shell(f"nvme gen-dhchap-key -m {transform} -l {length} -n {HOST_NQN} >{path}")
        return path

    return create


def secrets(*keys):
    """The options of `nvme connect` for the host's key and the controller's."""
    options = zip(("--dhchap-secret", "--dhchap-ctrl-secret"), keys, strict=False)
    return " ".join(f"{option}={key.read_text().strip()}" for option, key in options)


def check_refusal(host, target, options, line):
    host.expect("failed to connect queue: 0")
    with pytest.raises(programs.FailedError):
        host.add_path(target, options)
    host.wait_for_line(line)
    assert not host.find("/dev/nvme*n1")


def test_a_host_that_is_not_allowed_sees_nothing(bed, volume, host):
    target = bed.export(volume, "--allow-host nqn.2014-08.org.example:other")
    assert target.nqn not in host.shell(f"nvme discover {target.options}")
    check_refusal(host, target, "", "is not allowed, hostnqn")


def test_an_unknown_subsystem_is_refused(bed, volume, host):
    target = bed.export(volume, ALLOW)
    unknown = dataclasses.replace(target, nqn="nqn.2014-08.org.example:unknown")
    check_refusal(host, unknown, "", "Connect Invalid Data Parameter, subsysnqn")
    host.connect(target).check_round_trip()


def test_a_host_authenticates_itself(bed, volume, host, new_key):
    key = new_key()
    target = bed.export(volume, ALLOW, f"--host-key {key}")
    assert host.discover(target) == {target}
    host.connect(target, secrets(key)).check_round_trip()
    host.wait_for_line("qid 0: authenticated with hash")


@pytest.mark.parametrize(
    ("host_form", "controller_form"),
    [((0, 64), (1, 32)), ((1, 32), (2, 48)), ((2, 48), (3, 64)), ((3, 64), (0, 48))],
    ids=str,
)
def test_both_sides_authenticate_themselves(bed, volume, host, new_key, host_form, controller_form):
    key, own = new_key(*host_form), new_key(*controller_form)
    target = bed.export(volume, ALLOW, f"--host-key {key} --controller-key {own}")
    host.connect(target, secrets(key, own), DIGESTS).check_round_trip()
    host.wait_for_line("qid 0: controller authenticated")


def test_wrong_and_missing_keys_are_refused(bed, volume, host, new_key):
    key, own, wrong = new_key(), new_key(), new_key()
    target = bed.export(volume, ALLOW, f"--host-key {key} --controller-key {own}")
    check_refusal(host, target, secrets(wrong), "qid 0: authentication failed")
    check_refusal(host, target, secrets(key, wrong), "controller authentication failed")
    check_refusal(host, target, "", "qid 0: (no key|authentication setup failed)")
    host.connect(target, secrets(key)).check_round_trip()


def test_a_connected_host_authenticates_again(bed, volume, host, new_key):
    key, own = new_key(1), new_key(1)
    target = bed.export(volume, ALLOW, f"--host-key {key} --controller-key {own}")
    disk = host.connect(target, secrets(key, own))
    host.expect("re-authenticating controller", "resetting controller")
    attribute = f"/sys/class/nvme/{disk.controller}/dhchap_secret"
    host.shell(f"printf %s {key.read_text().strip()} >{attribute}")
    host.wait_for_line("qid 0: controller authenticated", 2)
    disk.check_round_trip()
    host.shell(f"nvme reset /dev/{disk.controller}")
    host.wait_for_line("qid 0: controller authenticated", 3)
    disk.check_round_trip()


def test_gateways_authenticate_each_path(bed, gateways, volume, host, new_key):
    key, own = new_key(1), new_key(1)
    for target in bed.export_by(
        gateways, volume, ALLOW, f"--host-key {key} --controller-key {own}"
    ):
        with pytest.raises(programs.FailedError):
            host.add_path(target, secrets(new_key()))
        disk = host.connect(target, secrets(key, own))
    host.expect("failed to connect queue: 0")
    host.wait_for_line("qid 0: authentication failed", 2)
    host.wait_for_line("qid 0: controller authenticated", 2)
    disk.check_round_trip()
