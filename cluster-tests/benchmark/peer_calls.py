"""Counts the calls between servers in a proxy, so that it needs no metric and works with every release.

A call is a gRPC message, or a request on a peer stream that is not part of Raft. The links must not use TLS.
"""

import socket
from collections.abc import Callable, Iterator
from contextlib import suppress
from threading import Lock, Thread

from conditions import Production

# See crates/raft/src/transport/plain.
STREAM_GREETING = b"HIKYAKU1"
# The fields of `PeerRequest` in raft.proto that Raft uses: append, vote and transfer.
RAFT_FIELDS = {4, 5, 6}
HTTP2_PREFACE_BYTES = 24
HTTP2_DATA_FRAME = 0
LENGTH_DELIMITED = 2

# Reads exactly so many bytes, or raises `EOFError`.
Read = Callable[[int], bytes]


def read_varint(message: bytes, offset: int) -> tuple[int, int]:
    """The value, and the offset after it."""
    value = 0
    for position, byte in enumerate(message[offset : offset + 10]):
        value |= (byte & 0x7F) << (7 * position)
        if not byte & 0x80:
            return value, offset + position + 1
    raise EOFError


def nested_messages(message: bytes) -> Iterator[tuple[int, bytes]]:
    """The number and content of each length-delimited field of a Protobuf message whose other fields are varints."""
    offset = 0
    while offset < len(message):
        key, offset = read_varint(message, offset)
        value, offset = read_varint(message, offset)
        if key & 7 == LENGTH_DELIMITED:
            yield key >> 3, message[offset : offset + value]
            offset += value


def stream_calls(read: Read) -> Iterator[int]:
    """The number of calls in each frame of a peer stream."""
    # The first frame opens the stream.
    read(int.from_bytes(read(4), "big"))
    while True:
        requests = nested_messages(read(int.from_bytes(read(4), "big")))
        yield sum(field not in RAFT_FIELDS for _, request in requests for field, _ in nested_messages(request))


def grpc_calls(read: Read) -> Iterator[int]:
    """The number of calls in each frame of an HTTP/2 connection. A small message has one data frame."""
    read(HTTP2_PREFACE_BYTES - len(STREAM_GREETING))
    while True:
        header = read(9)
        payload = read(int.from_bytes(header[:3], "big"))
        yield int(header[3] == HTTP2_DATA_FRAME and bool(payload))


def copy_responses(node: socket.socket, caller: socket.socket) -> None:
    with suppress(OSError):
        while chunk := node.recv(1 << 16):
            caller.sendall(chunk)
    with suppress(OSError):
        caller.shutdown(socket.SHUT_RDWR)


class CountingCluster(Production):
    """A cluster whose peer ports are behind the counting proxy."""

    def advertised_ports(self, peer_ports: list[int]) -> list[int]:
        self.calls = 0
        self.calls_lock = Lock()
        ports = []
        for peer_port in peer_ports:
            listener = self.stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            # Unlike closing, this ends a blocked accept.
            self.stack.callback(listener.shutdown, socket.SHUT_RDWR)
            Thread(target=self.accept, args=(listener, peer_port), daemon=True).start()
            ports.append(listener.getsockname()[1])
        return ports

    def accept(self, listener: socket.socket, peer_port: int) -> None:
        with suppress(OSError):
            while True:
                Thread(target=self.forward, args=(listener.accept()[0], peer_port), daemon=True).start()

    def forward(self, caller: socket.socket, peer_port: int) -> None:
        with suppress(OSError), caller, socket.create_connection(("127.0.0.1", peer_port)) as node:
            for side in (caller, node):
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            Thread(target=copy_responses, args=(node, caller), daemon=True).start()
            with suppress(EOFError):
                self.copy_requests(caller, node)
            node.shutdown(socket.SHUT_RDWR)

    def copy_requests(self, caller: socket.socket, node: socket.socket) -> None:
        unparsed = bytearray()

        def read(length: int) -> bytes:
            while len(unparsed) < length:
                chunk = caller.recv(1 << 16)
                if not chunk:
                    raise EOFError
                node.sendall(chunk)
                unparsed.extend(chunk)
            taken = bytes(unparsed[:length])
            del unparsed[:length]
            return taken

        is_stream = read(len(STREAM_GREETING)) == STREAM_GREETING
        for calls in stream_calls(read) if is_stream else grpc_calls(read):
            with self.calls_lock:
                self.calls += calls
