"""An HTTP endpoint on loopback for one subscription. One thread with plain sockets takes little CPU time."""

import json
import selectors
import socket
import threading
from contextlib import suppress

RESPONSE = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n"
POLL_SECONDS = 0.02


class Endpoint:
    """Holds back its responses until `is_open` is set, so that a backlog can build up."""

    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}/"
        self.token = ""
        self.responses = 0
        self.is_open = False
        self.is_closed = False
        self.waiting: list[socket.socket] = []
        self.unparsed: dict[socket.socket, bytes] = {}
        self.selector = selectors.DefaultSelector()
        self.selector.register(self.listener, selectors.EVENT_READ)
        self.thread = threading.Thread(target=self.serve)
        self.thread.start()

    def close(self) -> None:
        self.is_closed = True
        self.thread.join()
        self.selector.close()
        for connection in (self.listener, *self.unparsed):
            connection.close()

    def serve(self) -> None:
        while not self.is_closed:
            for key, _ in self.selector.select(POLL_SECONDS):
                if key.data:
                    self.read(key.data)
                else:
                    self.accept()
            while self.is_open and self.waiting:
                with suppress(OSError):
                    self.waiting.pop().sendall(RESPONSE)
                    self.responses += 1

    def accept(self) -> None:
        connection, _ = self.listener.accept()
        self.unparsed[connection] = b""
        self.selector.register(connection, selectors.EVENT_READ, connection)

    def read(self, connection: socket.socket) -> None:
        chunk = b""
        with suppress(OSError):
            chunk = connection.recv(1 << 16)
        if not chunk:
            self.selector.unregister(connection)
            del self.unparsed[connection]
            connection.close()
            return
        self.unparsed[connection] += chunk
        head, separator, body = self.unparsed[connection].partition(b"\r\n\r\n")
        if not separator or len(body) < int(head.lower().partition(b"content-length:")[2].split(maxsplit=1)[0]):
            return
        self.unparsed[connection] = b""
        if b"SubscriptionConfirmation" in head:
            self.token = json.loads(body)["Token"]
        self.waiting.append(connection)
