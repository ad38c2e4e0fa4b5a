"""GET requests for one URL, with redirects, the environment's proxies and basic authentication.

Failures become CurveErrors that contain neither the URL's password nor its query. A redirect's
target is used until it fails, which saves a round trip and stays with one mirror. Any thread;
may block.
"""

from __future__ import annotations

import threading
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from urllib.parse import unquote, urljoin

import urllib3
from urllib3 import BaseHTTPResponse
from urllib3.exceptions import HTTPError, ProtocolError, ProxyError, SSLError
from urllib3.util import Url, make_headers, parse_url

from curve_py.errors import (
    CurveError,
    InvalidError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
)

_REDIRECTS_MAX = 10
_CONNECTIONS_MAX = 32  # that are kept open to one server
_TIMEOUT = urllib3.Timeout(connect=5, read=15)
_ANSWERS = (200, 206, 416)  # these describe the file


class HttpClient:
    def __init__(self, url: str) -> None:
        parsed = _parse(url)
        if parsed is None:
            raise InvalidError(
                "The image's URL has no valid host and port.",
                "Write it as https://HOST[:PORT]/PATH, and percent-encode a password in it.",
            )
        self._url = self._target = parsed
        self.name = parsed._replace(auth=None, query=None).url
        self.has_secret = bool(parsed.auth or parsed.query)
        self._lock = threading.Lock()
        self._pools: dict[str, urllib3.PoolManager] = {}  # by proxy

    @contextmanager
    def get(self, byte_range: str = "") -> Iterator[tuple[BaseHTTPResponse, str]]:
        """Yields a response with status 200, 206 or 416 and an unread body, and its host."""
        try:
            response, target = self._find({"Range": f"bytes={byte_range}"} if byte_range else {})
            try:
                yield response, target.netloc or ""
            finally:
                _finish(response)
            self._target = target
        except (HTTPError, CurveError) as error:
            self._target = self._url
            raise (self._away(error) if isinstance(error, HTTPError) else error) from None

    def close(self) -> None:
        with self._lock:
            for pool in self._pools.values():
                pool.clear()

    def _find(self, headers: dict[str, str]) -> tuple[BaseHTTPResponse, Url]:
        if (target := self._target) != self._url:
            with suppress(HTTPError, CurveError):  # the signature in a redirect expires soon
                return self._follow(target, headers)
        return self._follow(self._url, headers)

    def _follow(self, url: Url, headers: dict[str, str]) -> tuple[BaseHTTPResponse, Url]:
        for _ in range(_REDIRECTS_MAX + 1):
            try:
                response = self._request(url, headers)
            except ProtocolError:  # the server may have closed an idle connection just now
                response = self._request(url, headers)
            if response.status in _ANSWERS:
                return response, url
            _finish(response)
            if not (location := response.get_redirect_location()):
                raise self._refusal(response.status)
            if (following := _parse(location, url.url)) is None:
                break
            url = following
        raise UnavailableError(
            f"{self.name} redirects more than {_REDIRECTS_MAX} times, or not to an HTTP URL.",
            "Check the server, or give the URL of the image itself.",
        )

    def _request(self, url: Url, headers: dict[str, str]) -> BaseHTTPResponse:
        same_origin = (url.scheme, url.netloc) == (self._url.scheme, self._url.netloc)
        login = _login(self._url if same_origin else url)
        return self._pool(url).request(
            "GET",
            url._replace(auth=None).url,
            headers=headers | make_headers(user_agent="curve", basic_auth=login),
            timeout=_TIMEOUT,
            retries=False,
            redirect=False,
            preload_content=False,
            decode_content=False,
        )

    def _pool(self, url: Url) -> urllib3.PoolManager:
        proxy = urllib.request.getproxies().get(url.scheme or "", "")
        if proxy and urllib.request.proxy_bypass(url.netloc or ""):
            proxy = ""
        with self._lock:
            if proxy not in self._pools:
                self._pools[proxy] = _new_pool(proxy)
            return self._pools[proxy]

    def _refusal(self, status: int) -> CurveError:
        message = f"The server answers {self.name} with HTTP status {status}."
        if status in (401, 403, 407):
            return UnauthenticatedError(
                message, "Check the password, and that the URL's signature has not expired."
            )
        if status in (404, 410):
            return NotFoundError(message, "Check that the image exists at this URL.")
        return UnavailableError(message, "Check the URL and the server's log.")

    def _away(self, error: HTTPError) -> UnavailableError:
        cause: BaseException = error
        while cause.__cause__ is not None:  # urllib3's own messages may quote the whole URL
            cause = cause.__cause__
        reason = "the response is incomplete or invalid"
        if isinstance(cause, OSError | SSLError):
            reason = getattr(cause, "strerror", None) or str(cause)
        remedy = "Check that the server runs, and that this host and the workers can reach it."
        if isinstance(error, SSLError):
            remedy = "If a private authority signed its certificate, name that in SSL_CERT_FILE."
        elif isinstance(error, ProxyError):
            remedy = "Check the variables http_proxy, https_proxy and no_proxy."
        return UnavailableError(f"{self.name} cannot be read: {reason}.", remedy)


def _parse(text: str, base: str = "") -> Url | None:
    try:
        url = parse_url(urljoin(base, text))
    except ValueError:
        return None
    return url._replace(fragment=None) if url.scheme in ("http", "https") and url.host else None


def _login(url: Url) -> str | None:
    if not url.auth:
        return None
    # urllib3 encodes the login as Latin-1, so this sends the bytes that the URL has.
    return unquote(url.auth if ":" in url.auth else f"{url.auth}:", "latin-1")


def _new_pool(proxy: str) -> urllib3.PoolManager:
    if not proxy:
        return urllib3.PoolManager(maxsize=_CONNECTIONS_MAX)
    if (url := _parse(proxy if "://" in proxy else f"http://{proxy}")) is None:
        raise UnavailableError(
            "The proxy in http_proxy or https_proxy is not an HTTP URL.",
            "Write it as http://HOST:PORT.",
        )
    return urllib3.ProxyManager(
        url._replace(auth=None).url,
        proxy_headers=make_headers(proxy_basic_auth=_login(url)),
        maxsize=_CONNECTIONS_MAX,
    )


def _finish(response: BaseHTTPResponse) -> None:
    """Closes the connection, unless the whole body was read and the pool already has it back."""
    response.close()
    response.release_conn()
