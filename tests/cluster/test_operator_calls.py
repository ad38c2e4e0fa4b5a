"""What the Kubernetes operator sees of a real cluster before it restarts a server."""

import json

import pytest
from harness.wait import eventually

from curve_py.proto import meta_pb2 as pb
from curve_py.service.meta_client import MetaClient
from curve_py.service.secret import load_secret
from kube_operator.founding import HAS_LOG, ask_token


@pytest.fixture
def addresses(cluster):
    described = json.loads((cluster.directory / "cluster.json").read_text())
    return [each["grpc_address"] for each in described["metaservers"]]


@pytest.fixture
def client(cluster, addresses):
    with MetaClient(addresses, load_secret(cluster.directory / "secret")) as client:
        yield client


def test_a_metaserver_that_runs_offers_no_founding_token(client, addresses):
    status = client.ask(addresses[0], "GetNodeStatus", pb.GetNodeStatusRequest())
    host, port = status.http_address.rsplit(":", 1)
    # The first request loads the REST API and may time out. The operator asks again, too.
    eventually(lambda: ask_token(host, int(port)) is not None, "it does not answer")
    assert ask_token(host, int(port)) == HAS_LOG
