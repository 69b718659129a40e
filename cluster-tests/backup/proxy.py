"""A proxy in front of the S3 server that injects faults."""

import contextlib
import http.client
import http.server
import threading
import time
from collections.abc import Callable, Iterator
from unittest import mock

from client import TIMEOUT_SECONDS
from servers import Servers, Store


class Request(http.server.BaseHTTPRequestHandler):
    store_port: int
    body: bytes

    def forward(self, truncates: bool = False) -> None:
        connection = http.client.HTTPConnection("127.0.0.1", self.store_port, timeout=TIMEOUT_SECONDS)
        with contextlib.closing(connection):
            connection.request(self.command, self.path, self.body, dict(self.headers))
            response = connection.getresponse()
            content = response.read()
        self.respond(response.status, response.getheaders(), len(content))
        self.wfile.write(content[: len(content) // 2] if truncates else content)

    def reject(self, status: int, code: str) -> None:
        content = f"<Error><Code>{code}</Code></Error>".encode()
        self.respond(status, [], len(content))
        self.wfile.write(content)

    def hang(self) -> None:
        """Returns when the client closes the connection."""
        self.rfile.read(1)

    def respond(self, status: int, headers: list[tuple[str, str]], size: int) -> None:
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in {"content-length", "transfer-encoding", "connection"}:
                self.send_header(name, value)
        self.send_header("content-length", str(size))
        self.end_headers()


Fault = Callable[[Request], None]


@contextlib.contextmanager
def proxied(servers: Servers, store: Store, fault: Fault, **variables: str) -> Iterator[None]:
    """Commands that start in this block send their S3 requests to `fault`."""

    class Handler(Request):
        store_port = store.port

        def serve(self) -> None:
            self.body = self.rfile.read(int(self.headers.get("content-length", "0")))
            with contextlib.suppress(ConnectionError):
                fault(self)

        do_GET = do_PUT = do_POST = do_DELETE = serve

    class Server(http.server.ThreadingHTTPServer):
        request_queue_size = 64

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        variables["AWS_ENDPOINT_URL"] = f"http://127.0.0.1:{server.server_port}"
        try:
            with mock.patch.dict(servers.environment, variables):
                yield
        finally:
            server.shutdown()


def outage(seconds: float) -> Fault:
    """503 for a time after the first request."""
    times = []

    def fault(request: Request) -> None:
        times.append(time.monotonic())
        if times[-1] - times[0] < seconds:
            request.reject(503, "SlowDown")
        else:
            request.forward()

    return fault


def once(method: str, part_of_path: str, failure: Fault) -> Fault:
    """Fails the first request that matches."""
    first = threading.Lock()

    def fault(request: Request) -> None:
        if request.command == method and part_of_path in request.path and first.acquire(blocking=False):
            failure(request)
        else:
            request.forward()

    return fault


def truncate(request: Request) -> None:
    request.forward(truncates=True)


def checksums(required: bool) -> Fault:
    """Amazon S3 requires them under Object Lock, and some other stores reject them."""

    def fault(request: Request) -> None:
        if request.command == "PUT" and ("x-amz-checksum-sha256" in request.headers) != required:
            request.reject(400, "InvalidRequest")
        else:
            request.forward()

    return fault
