"""The rows of the table."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Load:
    name: str
    queues: int
    body_bytes: int
    # Messages per second while latency is measured; low enough for all systems on two cores.
    rate: int
    batch: int = 1
    fifo_groups: int = 0
    # "raw" or "envelope": producers publish to a topic that every queue subscribes to, and the rate counts publishes.
    topic: str = ""
    json_bodies: bool = False

    @property
    def needs_sqs(self) -> bool:
        """The other systems have no message groups, and do not look into a body."""
        return self.fifo_groups > 0 or self.json_bodies

    @property
    def producers(self) -> int:
        return 16 if self.topic else self.consumers

    @property
    def consumers(self) -> int:
        return max(16, self.queues)

    @property
    def prefetch(self) -> int:
        """Unacknowledged messages per AMQP or Kafka consumer; enough that it does not wait for its acknowledgements."""
        return 10 * self.batch


# Large bodies come last, because servers keep the memory that earlier loads made them allocate.
LOADS = [
    Load("1x100B", queues=1, body_bytes=100, rate=200),
    Load("64x100B", queues=64, body_bytes=100, rate=200),
    Load("batches", queues=1, body_bytes=100, rate=1000, batch=10),
    Load("batches-100", queues=1, body_bytes=100, rate=2000, batch=100),
    Load("fifo", queues=1, body_bytes=100, rate=200, fifo_groups=1000),
    Load("1x1KiB", queues=1, body_bytes=1024, rate=200),
    Load("64x1KiB", queues=64, body_bytes=1024, rate=200),
    Load("1x64KiB", queues=1, body_bytes=65536, rate=100),
    Load("1x64KiB-json", queues=1, body_bytes=65536, rate=100, json_bodies=True),
    Load("64x64KiB", queues=64, body_bytes=65536, rate=100),
]
