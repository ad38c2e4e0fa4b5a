"""A gRPC caller that disconnects before its reply."""

import asyncio
import contextlib

import grpc


async def error_of_undelivered_reply(folder):
    """Returns what real gRPC raises in a handler whose caller has gone."""
    begun, raised = asyncio.Event(), asyncio.Future()

    async def answer_late(_request, context):
        begun.set()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        try:
            await context.abort(grpc.StatusCode.ABORTED, "too late")
        except Exception as error:
            raised.set_result(error)
            raise

    methods = {"Call": grpc.unary_unary_rpc_method_handler(answer_late)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("Late", methods)])
    address = f"unix:{folder}/late"
    server.add_insecure_port(address)
    await server.start()
    try:
        async with grpc.aio.insecure_channel(address) as channel:
            call = channel.unary_unary("/Late/Call")(b"")
            await begun.wait()
            call.cancel()
        return await raised
    finally:
        await server.stop(None)
