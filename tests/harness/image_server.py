"""Disk images for tests, and a web server for them: uvicorn with Starlette's static files."""

from __future__ import annotations

import binascii
import random
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import lru_cache, partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import uvicorn
from starlette.datastructures import MutableHeaders
from starlette.requests import Request
from starlette.responses import Response
from starlette.staticfiles import StaticFiles

MIB = 1024**2


@lru_cache(16)
def _random_bytes(seed: int, number: int) -> bytes:
    return random.Random(f"{seed}/{number}").randbytes(3 * MIB // 2)


def write_raw(path: Path, mebibytes: int = 12, seed: int = 0) -> bytes:
    """Each 4 MiB have a random MiB, a hole of 2 MiB and a compressible MiB. A sector follows."""
    with open(path, "wb") as file:
        for number in range(mebibytes // 4):
            noise = memoryview(_random_bytes(seed, number))
            file.write(noise[:MIB])
            file.seek(2 * MIB, 1)
            file.write(binascii.hexlify(noise[MIB:]))
        file.write(random.Random(seed).randbytes(512))
    return path.read_bytes()


def qemu_img(*arguments: str | Path) -> None:
    subprocess.run(["qemu-img", *arguments], check=True, capture_output=True)


def write_image(path: Path, *options: str, mebibytes: int = 12, seed: int = 0) -> bytes:
    """Writes an image in the format of the path's suffix. Returns the content of its disk."""
    raw = path.with_suffix(".raw")
    content = write_raw(raw, mebibytes, seed)
    if path != raw:
        qemu_img("convert", "-f", "raw", "-O", path.suffix[1:], *options, raw, path)
    return content


class ImageServer:
    """Serves a directory with ranges and ETags. It keeps its port while it is stopped."""

    def __init__(self, directory: Path, **tls: Any) -> None:
        self.requests: list[Request] = []
        self.sent_bytes = 0
        self.intercept: Callable[[Request], Response | None] = lambda _: None
        self.headers: dict[str, str | None] = {}  # replace or remove those of each response
        self._files, self._tls = StaticFiles(directory=directory), tls
        self._reserved = self._bind(0)
        self.port = self._reserved.getsockname()[1]
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"

    def __enter__(self) -> ImageServer:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()
        self._reserved.close()

    def start(self) -> None:
        self._listener = self._bind(self.port)
        self._listener.listen()
        options = {"lifespan": "off", "log_config": None, "timeout_graceful_shutdown": 1}
        self._server = uvicorn.Server(uvicorn.Config(self, **options, **self._tls))
        self._thread = threading.Thread(target=self._server.run, args=([self._listener],))
        self._thread.start()

    def stop(self) -> None:
        self._server.should_exit = True
        self._thread.join()
        self._listener.close()

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        async def edit_and_send(message: Any) -> None:
            self.sent_bytes += len(message.get("body", b""))
            for name, value in self.headers.items() if "headers" in message else ():
                headers = MutableHeaders(scope=message)
                del headers[name]
                if value is not None:
                    headers[name] = value
            await send(message)

        self.requests.append(request := Request(scope))
        await (self.intercept(request) or self._files)(scope, receive, edit_and_send)

    @staticmethod
    def _bind(port: int) -> socket.socket:
        bound = socket.socket(proto=socket.IPPROTO_TCP)
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound.bind(("127.0.0.1", port))
        return bound


@contextmanager
def plain_server(directory: Path) -> Iterator[str]:
    """Yields the URL of what `python -m http.server` runs, which has no ranges."""
    handler = partial(SimpleHTTPRequestHandler, directory=directory)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
