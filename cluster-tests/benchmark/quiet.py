"""A tenant that sends at a low rate to its queue `sends`, while others load the cluster."""

import math
import time
from contextlib import closing
from threading import Event

from signed import Connection, Tenant

QUIET = Tenant("222222222222")
# The quiet tenant's senders take turns, so that a slow call does not delay the next: 100 messages per second in all.
SENDERS = 20
SEND_PERIOD_SECONDS = 0.2


def time_sends(port: int, start: float, stop: Event) -> list[tuple[float, float]]:
    """When each send was to begin, and its latency from then."""
    sends = []
    with closing(Connection(port)) as connection:
        while not stop.wait(start - time.time()):
            connection.call(QUIET.sqs("SendMessage", QueueUrl="sends", MessageBody="quiet"))
            sends.append((start, time.time() - start))
            start += SEND_PERIOD_SECONDS
    return sends


def p99_ms(latencies: list[float]) -> float:
    return sorted(latencies)[math.ceil(len(latencies) * 0.99) - 1] * 1e3
