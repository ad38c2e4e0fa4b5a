"""Logs as one JSON object per line on standard error, for machines; nothing else is printed there.

Keys: time (RFC 3339, UTC), level, service, logger, message, then the `extra` of the call. Lines
that nobody reads keep no service waiting: they are dropped.
"""

from __future__ import annotations

import json
import logging
import select
import sys
from datetime import UTC, datetime
from typing import Any, TextIO

_STANDARD = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}


class JsonFormatter(logging.Formatter):
    """Formats a record as one line of JSON."""

    def __init__(self, service: str) -> None:
        super().__init__()
        self._service = service

    def format(self, record: logging.LogRecord) -> str:
        at = datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds")
        line: dict[str, Any] = {
            "time": at.replace("+00:00", "Z"),
            "level": record.levelname.lower(),
            "service": self._service,
            "logger": record.name,
            "message": record.getMessage(),
        }
        for key, value in vars(record).items():
            if key not in _STANDARD:
                line[key] = value.hex() if isinstance(value, bytes) else value
        if record.exc_info:
            line["exception"] = self.formatException(record.exc_info)
        return json.dumps(line, default=str, ensure_ascii=False)


class NonBlockingHandler(logging.StreamHandler[TextIO]):
    """Writes lines to a stream, and drops those that it does not take at once."""

    def emit(self, record: logging.LogRecord) -> None:
        ready = select.poll()
        ready.register(self.stream.fileno(), select.POLLOUT)
        if any(events & select.POLLOUT for _, events in ready.poll(0)):
            super().emit(record)


def is_undelivered_reply(error: BaseException | None) -> bool:
    """Whether gRPC could not send a reply because the call had ended. It says so only in text."""
    return str(error).startswith('Failed "execute_batch"')


def _is_worth_logging(record: logging.LogRecord) -> bool:
    """gRPC logs a traceback if a reply fails before it has noticed that the caller has gone."""
    return not (record.exc_info and is_undelivered_reply(record.exc_info[1]))


def set_up_logging(service: str, level: str) -> None:
    """Everything that this process logs goes to standard error as JSON."""
    handler = NonBlockingHandler(sys.stderr)
    handler.setFormatter(JsonFormatter(service))
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level.upper())
    # What these say at their start, and per request, our own lines and metrics say.
    for noisy in ("uvicorn", "asyncio", "grpc"):
        logging.getLogger(noisy).setLevel(logging.WARNING)
    logging.getLogger("grpc._cython.cygrpc").addFilter(_is_worth_logging)
