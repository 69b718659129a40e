"""What the tests of `hikyaku worker` share: queues, a worker process, an HTTP service, and waiting."""

import json
import os
import subprocess
import sys
import tempfile
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

from boto3_support import ENDPOINT, attributes_of, fresh_fifo_queue, fresh_queue, sqs
from harness import wait_until

BINARY = os.environ["HIKYAKU_BIN"]
HERE = Path(__file__).resolve().parent
LAMBDA = ["--", sys.executable, "-m", "awslambdaric", "worker_handler.handler"]
PATIENCE = 45


def with_dead_letters(receives, fifo=False):
    """A queue and its dead-letter queue."""
    create = fresh_fifo_queue if fifo else fresh_queue
    dead = create()
    policy = {"deadLetterTargetArn": attributes_of(dead, "QueueArn")["QueueArn"], "maxReceiveCount": receives}
    return create(RedrivePolicy=json.dumps(policy)), dead


def fill(queue, bodies):
    for body in bodies:
        sqs.send_message(QueueUrl=queue, MessageBody=body)


def counts(queue):
    """The visible and the in-flight messages."""
    names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
    attributes = attributes_of(queue, *names)
    return tuple(int(attributes[name]) for name in names)


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except FileNotFoundError, ProcessLookupError:
        return False


def get(url):
    """The status and the text of a page; no status if nothing listens."""
    try:
        with urlopen(url, timeout=PATIENCE) as response:
            return response.status, response.read().decode()
    except HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return None, ""


class Service(ThreadingHTTPServer):
    """Records each POST, and responds with `status(body)`. It rejects connections until `listen`."""

    request_queue_size = 128

    def __init__(self, status):
        super().__init__(("127.0.0.1", 0), Recorder, bind_and_activate=False)
        self.server_bind()
        self.status, self.requests = status, []
        self.url = f"http://127.0.0.1:{self.server_address[1]}/jobs?a=1"

    def listen(self):
        self.server_activate()
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self


class Recorder(BaseHTTPRequestHandler):
    def do_POST(self):
        self.body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.requests.append(self)
        self.send_response(self.server.status(self.body))
        self.end_headers()

    def log_message(self, *_):
        pass


class WorkerTest(unittest.TestCase):
    """Has a folder for the handler's files and for the output of its processes."""

    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="worker-"))
        (self.folder / "log").touch()
        self.inherited = dict(os.environ)

    def spawn(self, *command, **variables):
        modules = f"{HERE}:{HERE.parents[1]}"
        environment = {**self.inherited, "FOLDER": str(self.folder), "PYTHONPATH": modules, **variables}
        with open(self.folder / "log", "a") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def worker(self, queue, flags="", handler=LAMBDA, endpoint=ENDPOINT):
        flags = flags.split()
        if handler == LAMBDA and "--concurrency" not in flags:
            flags += ["--concurrency", "1"]
        return self.spawn(BINARY, "worker", queue, "--endpoint-url", endpoint, *flags, *handler)

    def log(self):
        return (self.folder / "log").read_text()

    def notes(self, name):
        """The complete lines that the handler appended to a file."""
        path = self.folder / name
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def batches(self):
        return [invocation["bodies"] for invocation in self.notes("invocations")]

    def until(self, condition):
        wait_until("a condition", condition, PATIENCE, interval=0.1, log=self.log)

    def until_empty(self, queue):
        self.until(lambda: counts(queue) == (0, 0))

    def assert_exit(self, process, code):
        self.assertEqual(process.wait(PATIENCE), code, self.log()[-3000:])
