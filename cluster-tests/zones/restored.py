"""Three nodes in one region are lost, and their last backup is restored into a new cluster."""

import contextlib
import http.client
import json
import threading
import time
from pathlib import Path

from harness import Node, Process, Workspace, wait_until

BACKLOG_MESSAGES = 100_000
BACKUP_INTERVAL_SECONDS = 60
SEND_INTERVAL_SECONDS = 0.02


class Cluster:
    """Three new nodes, which are ready."""

    def __init__(self, workspace: Workspace, binary: Path, name: str) -> None:
        self.workspace = workspace
        self.binary = str(binary)
        nodes = [Node(workspace.directory / f"{name}-{number}") for number in range(3)]
        server = [self.binary, "server", "--auth-accept-any-credentials=true"]
        self.processes = [Process(workspace, [*server, *node.flags(nodes)]) for node in nodes]
        self.node = nodes[0]
        wait_until(f"the cluster '{name}'", lambda: all(node.is_ready() for node in nodes))

    def call(self, action: str, **parameters: object):
        headers = {"X-Amz-Target": f"AmazonSQS.{action}", "Content-Type": "application/x-amz-json-1.0"}
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.node.port, timeout=60)) as connection:
            connection.request("POST", "/", json.dumps(parameters), headers)
            response = connection.getresponse()
            body = json.load(response)
        assert response.status == 200, body
        return body

    def count(self, name: str) -> int:
        url = self.call("GetQueueUrl", QueueName=name)["QueueUrl"]
        response = self.call("GetQueueAttributes", QueueUrl=url, AttributeNames=["ApproximateNumberOfMessages"])
        return int(response["Attributes"]["ApproximateNumberOfMessages"])

    def backup(self, *arguments: str) -> str:
        admin = f"--admin=127.0.0.1:{self.node.admin_port}"
        return self.workspace.run(self.binary, "backup", *arguments, admin).stdout


def fill_backlog(cluster: Cluster) -> None:
    url = cluster.call("CreateQueue", QueueName="backlog")["QueueUrl"]
    entries = [{"Id": str(number), "MessageBody": "x" * 1024} for number in range(10)]
    for _ in range(BACKLOG_MESSAGES // len(entries)):
        cluster.call("SendMessageBatch", QueueUrl=url, Entries=entries)


def run(workspace: Workspace, binary: Path) -> None:
    lost = Cluster(workspace, binary, "lost")
    fill_backlog(lost)
    url = lost.call("CreateQueue", QueueName="fresh")["QueueUrl"]
    acknowledged_at: list[float] = []
    is_lost = threading.Event()

    def produce() -> None:
        while not is_lost.wait(SEND_INTERVAL_SECONDS):
            lost.call("SendMessage", QueueUrl=url, MessageBody="fresh")
            acknowledged_at.append(time.monotonic())

    producer = threading.Thread(target=produce, daemon=True)
    producer.start()
    wait_until("the first sends", lambda: len(acknowledged_at) > 10)
    started = time.monotonic()
    lost.backup("create", "backups")
    time.sleep(max(0, started + BACKUP_INTERVAL_SECONDS - time.monotonic()))
    # The worst moment is just before the next backup is complete, so that backup is made in a copy of the folder.
    workspace.run("cp", "--archive", "--link", "backups", "incomplete")
    lost.backup("create", "incomplete")
    is_lost.set()
    producer.join()
    for process in lost.processes:
        process.stop()

    lost_at = time.monotonic()
    restored = Cluster(workspace, binary, "restored")
    restored.backup("restore", "backups")
    recovery_seconds = time.monotonic() - lost_at
    assert restored.count("backlog") == BACKLOG_MESSAGES
    missing = acknowledged_at[restored.count("fresh") :]
    assert missing[0] > started, "a message from before the backup is missing"
    print(f"restore: {len(missing)} messages of the last {missing[-1] - missing[0]:.1f} s are lost")
    print(f"restore: a new cluster has the backlog of {BACKLOG_MESSAGES} messages after {recovery_seconds:.1f} s")
