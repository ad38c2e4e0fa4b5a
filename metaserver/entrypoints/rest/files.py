"""Serves the dashboard's files from memory, so that a browser needs few round trips.

The page names the modules of its first screen, so the browser need not find them import by import.
Their paths have a digest of all files, so the browser may keep them and still follows an upgrade.
Invariant: only a file that was requested under the present digest may be cached.
Thread: the asyncio loop; the constructor reads the files, and runs on any thread.
"""

from __future__ import annotations

import gzip
import hashlib
import posixpath
import re
from functools import cache
from pathlib import Path, PurePath

from starlette.datastructures import Headers
from starlette.responses import Response
from starlette.types import ASGIApp, Receive, Scope, Send

_DASHBOARD = Path(__file__).parents[1] / "dashboard"
_PAGE = "index.html"
_ASSET = re.compile("/assets/(?:([0-9a-f]{16})/)?(.+)")
_IMPORT = re.compile(r'from "(\.[^"]+)";$', re.MULTILINE)
_TYPES = {
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
    ".svg": "image/svg+xml",
}


class DashboardFiles:
    """An ASGI middleware. It passes every request for something else on to `app`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        paths = sorted(filter(Path.is_file, _DASHBOARD.rglob("*")))
        self._files = {str(path.relative_to(_DASHBOARD)): path.read_bytes() for path in paths}
        self._digest = hashlib.sha256(repr(self._files).encode()).hexdigest()[:16]
        if _PAGE in self._files:
            self._page = self._with_preloads(self._files[_PAGE].decode()).encode()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await (self._answer(scope) or self._app)(scope, receive, send)

    def _with_preloads(self, page: str) -> str:
        modules = ["app.js"]
        for module in modules:  # the list grows as it is read
            for path in _IMPORT.findall(self._files[module].decode()):
                imported = posixpath.normpath(posixpath.join(module, "..", path))
                if imported not in modules:
                    modules.append(imported)
        links = "".join(f'  <link rel="modulepreload" href="assets/{n}">\n  ' for n in modules)
        page = page.replace("</head>", f"{links}</head>")
        return page.replace('"assets/', f'"assets/{self._digest}/')

    def _answer(self, scope: Scope) -> Response | None:
        asset = _ASSET.fullmatch(scope["path"])
        name = asset[2] if asset else _PAGE if scope["path"] == "/" else ""
        if name not in self._files or scope["method"] not in ("GET", "HEAD"):
            return None
        content = self._files[name] if asset else self._page
        headers = {"Vary": "Accept-Encoding"}
        if asset and asset[1] == self._digest:
            headers["Cache-Control"] = "max-age=31536000, immutable"
        if "gzip" in Headers(scope=scope).get("Accept-Encoding", ""):
            content, headers["Content-Encoding"] = _compressed(content), "gzip"
        return Response(content, 200, headers, _TYPES.get(PurePath(name).suffix, "text/plain"))


@cache
def _compressed(content: bytes) -> bytes:
    return gzip.compress(content, mtime=0)
