"""Every kind of error has a status in each interface."""

from unittest.mock import AsyncMock

import grpc
import pytest

from csi_driver.failures import of_curve_error
from curve_py.errors import FAULTS, CurveError, ErrorKind
from curve_py.service.rpc_errors import abort
from metaserver.api.rest.errors import error_response


@pytest.mark.parametrize("kind", ErrorKind)
async def test_each_kind_is_mapped(kind):
    error, context = CurveError("It failed.", kind=kind), AsyncMock()
    context.abort.side_effect = grpc.aio.AbortError
    with pytest.raises(grpc.aio.AbortError):
        await abort(context, error)
    assert context.abort.call_args.args[0] is not grpc.StatusCode.OK
    assert error_response(error).status_code >= 400
    assert (of_curve_error(error).status is grpc.StatusCode.INTERNAL) == (kind in FAULTS)


def test_csi_reports_a_refused_key_as_such():
    error = CurveError("The key may not.", kind=ErrorKind.FORBIDDEN)
    assert of_curve_error(error).status is grpc.StatusCode.PERMISSION_DENIED
