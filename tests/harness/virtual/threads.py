"""Worker threads that take turns with the virtual loop, so that the kernel decides no order.

Invariant: either the loop or one worker runs. A worker keeps its turn until it ends or calls
`block_on`, so it must not wait for the loop or for another worker in any other way.
"""

import threading
from concurrent.futures import Future
from queue import SimpleQueue

_worker = threading.local()


def completed(function, /, *arguments, **named):
    """Calls the function at once, and returns its outcome as a future."""
    outcome = Future()
    try:
        outcome.set_result(function(*arguments, **named))
    except BaseException as error:
        outcome.set_exception(error)
    return outcome


async def run_worker(function, *arguments):
    messages = SimpleQueue()

    def work():
        _worker.messages = messages
        messages.put((None, completed(function, *arguments)))

    threading.Thread(target=work, daemon=True).start()
    while True:
        awaitable, outcome = messages.get()
        if awaitable is None:
            return outcome.result()
        try:
            outcome.set_result(await awaitable)
        except BaseException as error:  # also a cancellation, which ends the worker
            outcome.set_exception(error)


def is_worker():
    return hasattr(_worker, "messages")


def block_on(awaitable):
    """Gives the turn to the loop until that has the awaitable's result."""
    assert is_worker(), "a blocking call on the virtual loop needs asyncio.to_thread"
    outcome = Future()
    _worker.messages.put((awaitable, outcome))
    return outcome.result()
