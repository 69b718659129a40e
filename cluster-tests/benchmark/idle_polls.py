"""Thousands of idle long polls from one thread, which must take little CPU time from the servers."""

import select
import socket
import ssl
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from threading import Event

from background import POLL_SECONDS
from conditions import Production
from signed import Tenant

# The polls that end within this time are renewed together, which saves wake-ups.
RENEWAL_PAUSE_SECONDS = 0.02
# Well within the time for which a signature is valid.
SIGNATURE_REUSE_SECONDS = 120


class IdlePolls:
    """Renews each poll with a request that is signed in advance, and reads only the status of its response."""

    def __init__(self, stack: ExitStack, tenant: Tenant, queues: list[str]) -> None:
        self.stack = stack
        self.tenant = tenant
        self.queues = queues
        self.readable = stack.enter_context(select.epoll())
        # By file descriptor: the socket, and the queue that it polls.
        self.sockets: dict[int, tuple[socket.socket, str]] = {}
        self.failures = 0
        self.cpu_seconds = 0.0
        self.sign_renewals()

    def request(self, queue: str, seconds: int) -> bytes:
        return self.tenant.sqs("ReceiveMessage", QueueUrl=queue, MaxNumberOfMessages=10, WaitTimeSeconds=seconds)

    def sign_renewals(self) -> None:
        self.renewals = {queue: self.request(queue, POLL_SECONDS) for queue in self.queues}
        self.signed_at = time.monotonic()

    def open(self, cluster: Production, count: int) -> None:
        """The first polls have different lengths, so that the rate of renewals is even."""
        for number in range(count):
            queue = self.queues[number * len(self.queues) // count]
            client = self.stack.enter_context(closing(cluster.connection(number))).socket
            client.sendall(self.request(queue, 1 + number % POLL_SECONDS))
            client.settimeout(0)
            self.sockets[client.fileno()] = (client, queue)
            self.readable.register(client, select.EPOLLIN)
            self.renew_ended()

    def renew_ended(self) -> None:
        for descriptor, _ in self.readable.poll(0):
            if not self.renew(*self.sockets[descriptor]):
                self.failures += 1
                self.readable.unregister(descriptor)

    def renew(self, client: socket.socket, queue: str) -> bool:
        """Returns whether the connection is still open."""
        try:
            response = client.recv(4096)
            if response.startswith(b"HTTP/"):
                self.failures += not response.startswith(b"HTTP/1.1 200")
                client.sendall(self.renewals[queue])
        except ssl.SSLWantReadError:
            # The server sent a session ticket.
            return True
        except OSError:
            return False
        return bool(response)

    def run(self, stop: Event) -> None:
        while not stop.wait(RENEWAL_PAUSE_SECONDS):
            if time.monotonic() > self.signed_at + SIGNATURE_REUSE_SECONDS:
                self.sign_renewals()
            self.renew_ended()
            self.cpu_seconds = time.thread_time()


@contextmanager
def idle_polls(cluster: Production, tenant: Tenant, queues: list[str], count: int) -> Iterator[IdlePolls]:
    stop = Event()
    with ExitStack() as stack:
        polls = IdlePolls(stack, tenant, queues)
        polls.open(cluster, count)
        task = stack.enter_context(ThreadPoolExecutor(1)).submit(polls.run, stop)
        stack.callback(stop.set)
        yield polls
    task.result()
