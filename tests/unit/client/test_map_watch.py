"""What the watch of an open volume makes of the metaservers' events and errors."""

import pytest

from curve_py.client.core.attachment import Attached
from curve_py.client.core.map_watch import _Watch
from curve_py.errors import ForbiddenError, UnauthenticatedError
from curve_py.proto import meta_pb2 as pb

ATTACHED = Attached(volume_id=1, attachment_id=1, epoch=1, map_version=5, encoded_map=b"5")


def event(version):
    return pb.VolumeMapEvent(map=pb.VolumeMap(map_version=version, encoded=b"%d" % version))


def test_only_a_newer_map_is_passed_on():
    maps = []
    watch = _Watch(ATTACHED, maps.append, on_lost=pytest.fail)
    for version in (5, 7, 7, 6):
        watch.take_event(event(version))
    assert (maps, watch.request().known_map_version) == ([b"7"], 7)


@pytest.mark.parametrize("refusal", [ForbiddenError, UnauthenticatedError])
def test_a_series_of_refusals_warns_once_and_keeps_the_volume(refusal, caplog):
    watch = _Watch(ATTACHED, lambda _: None, on_lost=pytest.fail)
    for series in (1, 2):
        watch.take_error(refusal("The key is revoked."))
        watch.take_error(refusal("The key is revoked."))
        assert caplog.text.count("gets no new maps or tickets") == series
        watch.take_event(event(5))
    assert not watch.is_lost
