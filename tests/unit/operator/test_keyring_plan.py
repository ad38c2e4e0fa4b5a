"""What the operator makes of the values below `security`, which it reads again in every pass."""

from dataclasses import replace

import pytest

from curve_py.access import steps
from curve_py.access.certificates import create_authority
from curve_py.access.keyring import Adoption, Keyring, Step
from kube_operator.keyring_plan import Kept, Wanted, planned

UPGRADED = Kept(Keyring((bytes(32),), managed=True))
NEW = Kept(replace(steps.new_keyring(), managed=True))


def settle(kept, wanted, authority=None):
    """Returns the final state and the steps that were taken."""
    taken = []
    for _ in range(40):
        kept = planned(kept, wanted, authority)
        assert planned(kept, wanted, authority) == kept
        assert kept.keyring.managed
        if not kept.keyring.steps:
            return kept, taken
        taken.append(kept.keyring.steps[0])
        kept = replace(kept, keyring=steps.advance(kept.keyring))
    raise AssertionError(f"no end: {taken}")


@pytest.mark.parametrize("kept", [UPGRADED, NEW])
def test_the_default_values_change_nothing(kept):
    assert settle(kept, Wanted()) == (kept, [])


def test_a_strict_cluster_has_data_tls_unless_its_values_say_otherwise():
    without, _ = settle(NEW, Wanted(data_tls=False))
    assert without.keyring.data_tls is Adoption.OFF
    assert settle(without, Wanted())[0].keyring.data_tls is Adoption.REQUIRED
    assert settle(without, Wanted(strict=False))[0].keyring.data_tls is Adoption.OFF
    assert settle(UPGRADED, Wanted(True, data_tls=False))[0].keyring.data_tls is Adoption.OFF


def test_becoming_strict_ends_the_secret_that_nodes_had():
    kept, taken = settle(UPGRADED, Wanted(strict=True))
    assert (kept.keyring.access, kept.keyring.data_tls) == (Adoption.REQUIRED, Adoption.REQUIRED)
    assert UPGRADED.keyring.secret not in kept.keyring.secrets
    assert taken.count(Step.ADD_SECRET) == 1


@pytest.mark.parametrize("strict", [None, True, False])
def test_a_raised_number_rotates_once_and_a_rollback_does_not(strict):
    kept, taken = settle(NEW, Wanted(strict, secret_rotation=1, ca_rotation=5))
    assert taken.count(Step.DROP_SECRET) == taken.count(Step.DROP_AUTHORITY) == 1
    assert settle(kept, Wanted(strict)) == (kept, [])


def test_a_rotation_during_another_one_follows_it():
    begun = planned(NEW, Wanted(secret_rotation=1, ca_rotation=1), None)
    _, taken = settle(begun, Wanted(secret_rotation=2, ca_rotation=2))
    assert taken.count(Step.DROP_SECRET) == taken.count(Step.DROP_AUTHORITY) == 2


@pytest.mark.parametrize("kept", [UPGRADED, NEW])
def test_the_cluster_follows_the_users_authority(kept):
    for authority in (create_authority(), create_authority()):
        kept, _ = settle(kept, Wanted(ca_rotation=1), authority)
        assert kept.keyring.trusted == authority.certificate


def test_a_change_that_waits_can_be_forced_or_abandoned():
    begun = planned(UPGRADED, Wanted(strict=True), None)
    forced = planned(begun, Wanted(strict=True, force=True), None).keyring
    assert (forced.forced, forced.generation) == (True, begun.keyring.generation + 1)
    kept, _ = settle(begun, Wanted(strict=False))
    assert (kept.keyring.access, kept.keyring.secrets) == (Adoption.USED, UPGRADED.keyring.secrets)
