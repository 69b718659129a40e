"""Signed requests of several tenants, on plain sockets: http.client would take more CPU time than the servers."""

import hashlib
import hmac
import json
import secrets
import socket
import ssl
import time
from collections import deque
from collections.abc import Iterable, Sequence
from contextlib import ExitStack, closing
from functools import cache
from typing import Any
from urllib.parse import urlencode

from processes import BenchmarkError

REGION = "us-east-1"
# How long a request may take, including its retries after throttling.
TIMEOUT_SECONDS = 60
DELIVERY_TIMEOUT_SECONDS = 120


@cache
def signing_key(secret: str, scope: str) -> bytes:
    key = f"AWS4{secret}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    return key


class Tenant:
    """Builds the requests of a tenant. By default, its access key has the id of its account."""

    def __init__(self, account: str, key_id: str = "", secret: str = "", session_token: str = "") -> None:
        self.account = account
        self.key_id = key_id or account
        self.secret = secret or secrets.token_hex(20)
        self.session_token = session_token

    def arn(self, service: str, resource: str) -> str:
        return f"arn:aws:{service}:{REGION}:{self.account}:{resource}"

    def sqs(self, action: str, **members: Any) -> bytes:
        return self.post("sqs", "/", "x-amz-json-1.0", json.dumps(members), f"AmazonSQS.{action}")

    def events(self, action: str, **members: Any) -> bytes:
        return self.post("events", "/", "x-amz-json-1.1", json.dumps(members), f"AWSEvents.{action}")

    def sns(self, action: str, **members: str) -> bytes:
        form = urlencode({"Action": action, "Version": "2010-03-31", **members})
        return self.post("sns", "/", "x-www-form-urlencoded", form)

    def post(self, service: str, path: str, subtype: str, body: str, target: str = "") -> bytes:
        """The body is ASCII, and the path needs no escaping."""
        date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        scope = f"{date[:8]}/{REGION}/{service}/aws4_request"
        names = "content-type;host;x-amz-date"
        headers = f"content-type:application/{subtype}\nhost:127.0.0.1\nx-amz-date:{date}\n"
        if self.session_token:
            names += ";x-amz-security-token"
            headers += f"x-amz-security-token:{self.session_token}\n"
        if target:
            names += ";x-amz-target"
            headers += f"x-amz-target:{target}\n"
        canonical = f"POST\n{path}\n\n{headers}\n{names}\n{hashlib.sha256(body.encode()).hexdigest()}"
        text = f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
        signature = hmac.digest(signing_key(self.secret, scope), text.encode(), "sha256").hex()
        claim = f"AWS4-HMAC-SHA256 Credential={self.key_id}/{scope}, SignedHeaders={names}, Signature={signature}"
        head = f"POST {path} HTTP/1.1\n{headers}authorization:{claim}\ncontent-length:{len(body)}\n\n"
        return (head.replace("\n", "\r\n") + body).encode()


class Connection:
    """A persistent connection to a local port, with at most one request in progress."""

    def __init__(self, port: int, tls: ssl.SSLContext | None = None) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.request = b""

    def close(self) -> None:
        self.socket.close()

    def call(self, request: bytes) -> Any:
        """The JSON response, without retries."""
        self.begin(request)
        return json.loads(self.finish(retry_seconds=0) or "{}")

    def begin(self, request: bytes) -> None:
        self.request = request
        self.socket.sendall(request)

    def finish(self, retry_seconds: int = TIMEOUT_SECONDS) -> bytes:
        deadline = time.monotonic() + retry_seconds
        while True:
            status, body = self.read_response()
            if status == 200 and b'"ErrorCode"' not in body:
                return body
            if status != 429 or time.monotonic() >= deadline:
                raise BenchmarkError(f"a request returned status {status}: {body.decode()}")
            time.sleep(0.005)
            self.begin(self.request)

    def read_response(self) -> tuple[int, bytes]:
        response = b""
        while chunk := self.socket.recv(1 << 16):
            response += chunk
            head, separator, body = response.partition(b"\r\n\r\n")
            if separator and len(body) >= int(head.partition(b"content-length:")[2].split(maxsplit=1)[0]):
                return int(head[9:12]), body
        raise BenchmarkError("the server closed a connection")


def send_all(ports: Sequence[int], requests: Iterable[bytes], connections: int = 1) -> None:
    """Keeps a request in progress on each connection, from one thread."""
    with ExitStack() as stack:
        busy: deque[Connection] = deque()
        for request in requests:
            if len(busy) < connections:
                connection = stack.enter_context(closing(Connection(ports[len(busy) % len(ports)])))
            else:
                connection = busy.popleft()
                connection.finish()
            connection.begin(request)
            busy.append(connection)
        for connection in busy:
            connection.finish()


def await_messages(port: int, tenant: Tenant, queue: str, count: int) -> None:
    """Waits until a queue has exactly so many."""
    deadline, name = time.monotonic() + DELIVERY_TIMEOUT_SECONDS, "ApproximateNumberOfMessages"
    request = tenant.sqs("GetQueueAttributes", QueueUrl=queue, AttributeNames=[name])
    with closing(Connection(port)) as connection:
        while True:
            connection.begin(request)
            arrived = int(json.loads(connection.finish())["Attributes"][name])
            if arrived == count:
                return
            if arrived > count or time.monotonic() > deadline:
                raise BenchmarkError(f"{arrived} of {count} messages arrived")
            time.sleep(0.1)
