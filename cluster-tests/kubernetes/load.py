"""Sends, receives and deletes until it is told to stop.

SIGTERM or SIGINT ends the sending; what was sent is received then. The SDK retries as it does by default. Exit status:
1 if a call failed, 2 if a message that was acknowledged is lost.
"""

import argparse
import json
import signal
import sys
import threading
import time
from collections import Counter
from typing import Any

import boto3
from botocore.exceptions import BotoCoreError, ClientError

DRAIN_SECONDS = 60

# Said once a message is acknowledged.
STARTED = "started"


class Load:
    """One queue, its clients, and what they saw."""

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint
        self.stopping = threading.Event()
        self.senders_finished = threading.Event()
        self.lock = threading.Lock()
        self.sent: set[str] = set()
        self.received: set[str] = set()
        self.failures: Counter[str] = Counter()
        self.calls = 0
        self.slowest = 0.0
        client = self.client()
        self.queue = client.create_queue(QueueName=f"load-{time.time_ns()}")["QueueUrl"]

    def client(self) -> Any:
        """A client of its own for each thread, as the SDK wants it."""
        return boto3.session.Session().client("sqs", endpoint_url=self.endpoint)

    def call(self, method: Any, **arguments: Any) -> dict[str, Any]:
        """One call with the SDK's retries; a failed one answers nothing."""
        began = time.monotonic()
        answer: dict[str, Any] = {}
        failure = None
        try:
            answer = method(QueueUrl=self.queue, **arguments)
        except (BotoCoreError, ClientError) as error:
            failure = f"{method.__name__}: {error}"
        took = time.monotonic() - began
        with self.lock:
            self.calls += 1
            if method.__name__ != "receive_message":
                self.slowest = max(self.slowest, took)
            if failure:
                self.failures[failure] += 1
        return answer

    def send(self, number: int, per_second: float) -> None:
        """Sends at a steady rate until the end."""
        client = self.client()
        count = 0
        while not self.stopping.wait(1 / per_second):
            body = f"{number}-{count}"
            count += 1
            if self.call(client.send_message, MessageBody=body):
                with self.lock:
                    self.sent.add(body)

    def receive(self) -> None:
        """Receives and deletes until everything that was sent has come, or does not come any more."""
        client = self.client()
        last_news = time.monotonic()
        while not (self.senders_finished.is_set() and self.is_over(last_news)):
            messages = self.call(client.receive_message, MaxNumberOfMessages=10, WaitTimeSeconds=2).get("Messages", [])
            for message in messages:
                last_news = time.monotonic()
                with self.lock:
                    self.received.add(message["Body"])
                self.call(client.delete_message, ReceiptHandle=message["ReceiptHandle"])

    def is_over(self, last_news: float) -> bool:
        """Whether nothing more is to be expected."""
        with self.lock:
            return self.sent <= self.received or time.monotonic() - last_news > DRAIN_SECONDS

    def run(self, senders: int, receivers: int, per_second: float) -> int:
        """Runs all clients to their end and reports; gives the exit status."""
        threads = [threading.Thread(target=self.send, args=(n, per_second / senders)) for n in range(senders)]
        threads += [threading.Thread(target=self.receive) for _ in range(receivers)]
        for thread in threads:
            thread.start()
        while not (self.sent or self.stopping.is_set()):
            time.sleep(0.1)
        print(STARTED, file=sys.stderr, flush=True)
        for thread in threads[:senders]:
            thread.join()
        # A send that is in flight at the signal is acknowledged after it, so the receivers must outlast the senders.
        self.senders_finished.set()
        for thread in threads[senders:]:
            thread.join()
        lost = self.sent - self.received
        report = {
            "calls": self.calls,
            "failed": sum(self.failures.values()),
            "sent": len(self.sent),
            "lost": len(lost),
            "slowest_s": round(self.slowest, 2),
        }
        print(json.dumps(report))
        for failure, count in self.failures.most_common(5):
            print(f"{count} times {failure}", file=sys.stderr)
        if lost or not self.sent:
            return 2
        return int(bool(self.failures))


def main() -> int:
    """Reads the flags and runs the load."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--endpoint", required=True)
    parser.add_argument("--per-second", type=float, default=50)
    parser.add_argument("--senders", type=int, default=5)
    parser.add_argument("--receivers", type=int, default=5)
    flags = parser.parse_args()
    load = Load(flags.endpoint)
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: load.stopping.set())
    return load.run(flags.senders, flags.receivers, flags.per_second)


if __name__ == "__main__":
    sys.exit(main())
