"""Which of gRPC's own errors reach a service's log."""

import json
import logging

import pytest
from harness.clients.vanishing_caller import error_of_undelivered_reply

from curve_py.service.structured_log import set_up_logging


@pytest.fixture
def grpc_log(monkeypatch, caplog):
    """The logger of gRPC's servers. What the test sets up is undone afterwards."""
    log = logging.getLogger("grpc._cython.cygrpc")
    monkeypatch.setattr(log, "filters", [])
    monkeypatch.setattr(logging.getLogger(), "handlers", list(logging.getLogger().handlers))
    for name in (None, "uvicorn", "asyncio", "grpc"):
        caplog.set_level(logging.getLogger(name).level, name)
    return log


async def test_a_caller_that_has_gone_is_no_error_of_the_server(grpc_log, tmp_path, capfd):
    undelivered = await error_of_undelivered_reply(tmp_path)
    set_up_logging("metaserver", "INFO")
    capfd.readouterr()
    grpc_log.error("the caller has gone", exc_info=undelivered)
    grpc_log.error("gRPC is misused", exc_info=type(undelivered)("Failed grpc_call_start_batch"))
    grpc_log.error("no exception")
    lines = capfd.readouterr().err.splitlines()
    assert [json.loads(line)["message"] for line in lines] == ["gRPC is misused", "no exception"]
