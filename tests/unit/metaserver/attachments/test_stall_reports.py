"""The stalls that clients report to the leader."""

from harness.virtual.clock import advance

from curve_py.proto import meta_pb2 as pb
from metaserver.service.stalls import Stalls


def test_a_stall_expires_unless_its_client_repeats_it():
    stalls, repeated = Stalls(), pb.VolumeStall(holder="alive")
    stalls.note(1, 1, repeated)
    stalls.note(2, 1, pb.VolumeStall(holder="dead"))
    advance(5)
    stalls.note(1, 1, repeated)
    assert len(stalls.current()) == 2
    advance(5)
    assert stalls.current() == [(1, repeated)]
