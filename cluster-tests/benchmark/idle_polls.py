"""Thousands of idle long polls from one thread, which must take little CPU time from the servers."""

import select
import socket
import ssl
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from threading import Event

from background import POLL_SECONDS
from conditions import Production
from signed import Tenant

# The polls that end within this time are renewed together, which saves wake-ups.
RENEWAL_PAUSE_SECONDS = 0.05
# Well within the time for which a signature is valid.
SIGNATURE_REUSE_SECONDS = 120
# A poll that lasts so much longer than its wait counts as failed.
RESPONSE_DELAY_MAX_SECONDS = 5
EVENTS = select.EPOLLIN | select.EPOLLRDHUP


class IdlePolls:
    """Renews each poll with a request that is signed in advance.

    Only the first response of a connection is read at once. The others stay in the socket until the run ends.
    """

    def __init__(self, stack: ExitStack, tenant: Tenant, queues: list[str]) -> None:
        self.stack = stack
        self.tenant = tenant
        self.queues = queues
        self.readable = stack.enter_context(select.epoll())
        # By file descriptor: the socket, and the queue that it polls.
        self.sockets: dict[int, tuple[socket.socket, str]] = {}
        # By file descriptor: the unread responses of each connection whose first response was read.
        self.unread: dict[int, int] = {}
        self.renewed_at: dict[int, float] = {}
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
            self.readable.register(client, EVENTS)
            self.renew_ended()

    def renew_ended(self) -> None:
        for descriptor, events in self.readable.poll(0):
            try:
                if events != select.EPOLLIN:
                    raise ConnectionError("the server closed the connection")
                self.renew(descriptor)
            except OSError:
                self.failures += 1
                self.readable.unregister(descriptor)
                self.unread.pop(descriptor, None)

    def renew(self, descriptor: int) -> None:
        client, queue = self.sockets[descriptor]
        if descriptor in self.unread:
            self.unread[descriptor] += 1
        elif self.read_responses(client):
            self.unread[descriptor] = 0
            # From now on, each response causes one event.
            self.readable.modify(descriptor, EVENTS | select.EPOLLET)
        else:
            # The server sent a session ticket.
            return
        client.send(self.renewals[queue])
        self.renewed_at[descriptor] = time.monotonic()

    def read_responses(self, client: socket.socket) -> int:
        """Counts the errors among the responses that have arrived, and returns the number of all."""
        received = b""
        with suppress(ssl.SSLWantReadError, BlockingIOError):
            while data := client.recv(4096):
                received += data
        responses = received.count(b"HTTP/1.1 ")
        self.failures += responses - received.count(b"HTTP/1.1 200")
        return responses

    def run(self, stop: Event) -> None:
        while not stop.wait(RENEWAL_PAUSE_SECONDS):
            if time.monotonic() > self.signed_at + SIGNATURE_REUSE_SECONDS:
                self.sign_renewals()
            self.renew_ended()
            self.cpu_seconds = time.thread_time()
        overdue_before = time.monotonic() - POLL_SECONDS - RESPONSE_DELAY_MAX_SECONDS
        self.failures += sum(renewed_at < overdue_before for renewed_at in self.renewed_at.values())
        for descriptor, expected in self.unread.items():
            client, _ = self.sockets[descriptor]
            self.failures += self.read_responses(client) < expected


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
