"""Temporary servers on loopback for the tests of migration: Hikyaku clusters and moto."""

import contextlib
import http.client
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import boto3
from botocore.config import Config

BINARY = os.environ["HIKYAKU_BIN"]
IS_FULL = "MIGRATION_FULL" in os.environ
DEADLINE_SECONDS = 1800 if IS_FULL else 90
SECRET = "a-secret-for-the-tests-of-migration-0000"

# One thread, because moto's queues have no locks.
MOTO = """
import sys
from moto.server import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import run_simple
run_simple("127.0.0.1", int(sys.argv[1]), DomainDispatcherApplication(create_backend_app))
"""


def eventually(what, condition):
    deadline = time.monotonic() + DEADLINE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


def free_addresses(count):
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


class Workspace(contextlib.ExitStack):
    """The home directory of the processes, which are killed when it is closed."""

    def __init__(self):
        super().__init__()
        self.home = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="hikyaku-migration-")))
        (self.home / ".aws").mkdir()
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.home)}

    def run(self, *arguments, text="", code=0, **variables):
        done = subprocess.run(
            [BINARY, *arguments],
            input=text,
            capture_output=True,
            encoding="utf-8",
            env=self.environment | variables,
            timeout=DEADLINE_SECONDS,
            check=False,
        )
        assert done.returncode == code, f"{arguments} exited with {done.returncode}: {done.stdout}{done.stderr}"
        return done


class Process:
    """A child process that can be started again, with its output in a file."""

    def __init__(self, workspace, command, **variables):
        self.command, self.environment = command, workspace.environment | variables
        self.path = Path(tempfile.mkdtemp(dir=workspace.home)) / "log"
        self.start()
        workspace.callback(self.stop)

    def start(self):
        with self.path.open("a") as log:
            self.child = subprocess.Popen(
                self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.path.parent,
                env=self.environment,
            )

    def log(self):
        return self.path.read_text()

    def wait_for(self, what, condition):
        eventually(what, lambda: self.child.poll() is not None or condition())
        assert self.child.poll() is None, self.log()

    def wait(self):
        return self.child.wait(DEADLINE_SECONDS)

    def stop(self, number=signal.SIGKILL):
        self.child.send_signal(number)
        return self.wait()


class Server:
    """An endpoint with an AWS profile of its name. Each has its own key, region and account."""

    def __init__(self, workspace, name, address, region, account):
        self.name, self.url, self.region, self.account = name, f"http://{address}", region, account
        self.key = f"AKID{name.upper()}"
        settings = {"endpoint_url": self.url, "aws_access_key_id": self.key, "aws_secret_access_key": SECRET}
        with (workspace.home / ".aws/config").open("a") as config:
            config.write(f"[profile {name}]\nregion = {region}\n")
            config.writelines(f"{key} = {value}\n" for key, value in settings.items())
        self.sqs, self.sns = (
            boto3.client(service, region, config=Config(proxies={}), **settings) for service in ("sqs", "sns")
        )

    def arn(self, service, name):
        return f"arn:aws:{service}:{self.region}:{self.account}:{name}"

    def queue_url(self, name):
        return f"{self.url}/{self.account}/{name}"

    def create_queue(self, name, **attributes):
        fifo = {"FifoQueue": "true"} if name.endswith(".fifo") else {}
        self.sqs.create_queue(QueueName=name, Attributes=attributes | fifo)

    def attributes(self, name):
        return self.sqs.get_queue_attributes(QueueUrl=self.queue_url(name), AttributeNames=["All"])["Attributes"]

    def depth(self, name, states=("", "NotVisible", "Delayed")):
        attributes = self.attributes(name)
        return sum(int(attributes[f"ApproximateNumberOfMessages{state}"]) for state in states)

    def send(self, name, messages):
        for start in range(0, len(messages), 10):
            entries = [message | {"Id": str(index)} for index, message in enumerate(messages[start : start + 10])]
            assert not self.sqs.send_message_batch(QueueUrl=self.queue_url(name), Entries=entries).get("Failed")

    def drain(self, name):
        """Receives and deletes all messages."""
        url, messages = self.queue_url(name), []
        names = {"MessageAttributeNames": ["All"], "MessageSystemAttributeNames": ["All"]}

        def is_drained():
            while batch := self.sqs.receive_message(
                QueueUrl=url, MaxNumberOfMessages=10, VisibilityTimeout=60, **names
            ).get("Messages"):
                entries = [
                    {"Id": str(index), "ReceiptHandle": message["ReceiptHandle"]} for index, message in enumerate(batch)
                ]
                assert not self.sqs.delete_message_batch(QueueUrl=url, Entries=entries).get("Failed")
                messages.extend(batch)
            return self.depth(name) == 0

        eventually("an empty queue", is_drained)
        return messages


class Moto(Server):
    def __init__(self, workspace):
        [address] = free_addresses(1)
        super().__init__(workspace, "moto", address, "eu-west-1", "123456789012")
        process = Process(workspace, [sys.executable, "-c", MOTO, address.split(":")[1]])
        process.wait_for("moto", lambda: "Running on" in process.log())


class Cluster(Server):
    def __init__(self, workspace, name, region, account, size=1):
        addresses = free_addresses(3 * size)
        self.addresses, peers, admins = addresses[::3], addresses[1::3], addresses[2::3]
        super().__init__(workspace, name, addresses[0], region, account)
        token = workspace.home / "token"
        token.write_text(SECRET)
        self.admin = [f"--admin={admins[0]}", f"--token-file={token}", f"--tenant={account}"]
        self.nodes = []
        for address, peer, admin in zip(self.addresses, peers, admins, strict=True):
            flags = {
                "listen": address,
                "admin-listen": admin,
                "admin-token-file": token,
                "data-dir": "data",
                "region": region,
                "auth-keys": f"{account}:{self.key}:{SECRET}",
                "auth-strict-region": "true",
                "cluster-partitions": size,
                "storage-first-segment-bytes": "1MiB",
            }
            if size > 1:
                flags |= {"cluster-peer-listen": peer, "cluster-peers": ",".join(peers)}
            arguments = (f"--{flag}={value}" for flag, value in flags.items())
            self.nodes.append(Process(workspace, [os.environ["HIKYAKU_SERVER_BIN"], "server", *arguments]))
        self.nodes[0].wait_for("a ready cluster", self.is_ready)

    def is_ready(self):
        connection = http.client.HTTPConnection(self.addresses[0], timeout=DEADLINE_SECONDS)
        with contextlib.suppress(OSError), contextlib.closing(connection):
            connection.request("GET", "/readyz")
            return connection.getresponse().status == 200
        return False

    def stop(self):
        for node in self.nodes:
            node.stop()

    def start(self):
        for node in self.nodes:
            node.start()
        self.nodes[0].wait_for("a ready cluster", self.is_ready)
