"""A proxy before an HTTP server, which answers chosen requests wrongly."""

import contextlib
import http.client
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

PAGE = b"<html><body>Back soon</body></html>"


def s3_error(status, code, message="Try again"):
    body = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode()
    return lambda request: request.reply(status, {"Content-Type": "application/xml"}, body)


def page(status):
    return lambda request: request.reply(status, {"Content-Type": "text/html"}, PAGE)


def hang_up(request):
    request.close_connection = True


def cut_off(request):
    status, headers, body = request.forward()
    request.reply(status, headers, body, len(body) // 2)
    hang_up(request)


def flip_a_bit(request):
    """Another one each time. Only the data of objects has checksums that would reveal it."""
    status, headers, body = request.forward()
    if body and status < 300 and request.kind.startswith("get"):
        at = request.number % len(body)
        body = body[:at] + bytes([body[at] ^ 128]) + body[at + 1 :]
    request.reply(status, headers, body)


# Each of them passes, and proves nothing about the data.
FAULTS = {
    "hang up": hang_up,
    "cut off": cut_off,
    "flipped bit": flip_a_bit,
    "500": s3_error(500, "InternalError"),
    "503 without a message": s3_error(503, "SlowDown", ""),
    "throttled with 400": s3_error(400, "Throttling"),
    "unknown 400": s3_error(400, "SomethingNew"),
    "expired token": s3_error(400, "ExpiredToken"),
    "denied": s3_error(403, "AccessDenied"),
    "no bucket": s3_error(404, "NoSuchBucket"),
    "page with 200": page(200),
    "page with 404": page(404),
    "page with 416": page(416),
    "page with 502": page(502),
}


class _Request(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    @property
    def kind(self):
        """Like "list", "get pack" or "put complete"."""
        if "list-type" in self.path:
            return "list"
        name = urlsplit(self.path).path.rpartition("/")[2]
        stem, _, ending = name.partition(".")
        what = ending if ending in ("pack", "index") else stem.partition("-")[0]
        return f"{self.command.lower()} {'probe' if '/probes/' in self.path else what}"

    def forward(self):
        with contextlib.closing(http.client.HTTPConnection(self.server.target)) as connection:
            headers = {key: value for key, value in self.headers.items() if key != "Expect"}
            connection.request(self.command, self.path, self.body, headers)
            answer = connection.getresponse()
            return answer.status, dict(answer.getheaders()), answer.read()

    def reply(self, status, headers, body, sent_bytes=None):
        self.send_response_only(status)
        for key, value in headers.items():
            if key.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(key, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[:sent_bytes])

    def serve(self):
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append(self.kind)
        self.number = len(self.server.seen)
        fault = self.server.choose(self)
        fault(self) if fault else self.reply(*self.forward())

    do_GET = do_POST = do_PUT = do_DELETE = serve

    def log_message(self, *_):
        pass


class FaultyProxy(ThreadingHTTPServer):
    """`choose` returns the fault for a request, or None. `seen` has the kinds of all requests."""

    request_queue_size = 64

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), _Request)
        self.target, self.url = target, f"http://127.0.0.1:{self.server_port}"
        self.seen, self.choose, self.injected = [], lambda _: None, []
        threading.Thread(target=self.serve_forever, args=(0.05,)).start()

    def fail(self, kind, fault, count=2):
        """The next requests of this kind; "" stands for any. Two outlast boto3's own retry."""
        self.injected = injected = []

        def choose(request):
            if len(injected) < count and kind in ("", request.kind):
                injected.append(request.kind)
                return fault
            return None

        self.choose = choose

    def handle_error(self, *_):
        pass

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
