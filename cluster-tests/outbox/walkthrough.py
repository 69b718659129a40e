"""Follows the README of docs/examples/orders in one shell, with only the ports changed."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import textwrap
from pathlib import Path

from case import Case, servers, sql
from harness import DEADLINE_SECONDS, free_port, wait_until
from servers import BINARY

EXAMPLE = Path(__file__).parents[2] / "docs/examples/orders"
STEPS = re.split(r"\n\d\. ", (EXAMPLE / "README.md").read_text(encoding="utf-8"))
INSTALL_DEADLINE_SECONDS = 600


def block(step: int, language: str = "sh") -> str:
    (text,) = re.findall(rf"```{language}\n(.*?)```", STEPS[step], re.DOTALL)
    return textwrap.dedent(text).strip()


def end_group(leader: subprocess.Popen) -> None:
    """Uses SIGTERM, so that the workers stop their handlers, which have their own process groups."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader.pid, signal.SIGTERM)
    leader.wait(DEADLINE_SECONDS)


class Walkthrough(Case):
    @classmethod
    def start_installation(cls) -> None:
        """Runs step 1 in the background, during the tests that come earlier in the alphabet."""
        cls.directory = shutil.copytree(EXAMPLE, servers.directory / "example", ignore=shutil.ignore_patterns(".venv"))
        cls.installation = subprocess.Popen(
            ["bash", "-ec", block(1)], cwd=cls.directory, stdout=subprocess.DEVNULL, start_new_session=True
        )
        servers.callback(lambda: cls.installation.returncode is None and end_group(cls.installation))

    def setUp(self) -> None:
        self.assertEqual(self.installation.wait(INSTALL_DEADLINE_SECONDS), 0, "step 1 failed")
        (self.directory / ".venv/bin/hikyaku").symlink_to(BINARY)
        sql("CREATE DATABASE shop")
        self.address, admin = f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}"
        self.environment = servers.environment | {
            "PATH": f"{self.directory}/.venv/bin:{os.environ['PATH']}",
            "TMPDIR": str(self.directory),
            "DATABASE_URL": servers.url.replace("/postgres?", "/shop?"),
            "HIKYAKU_LISTEN": self.address,
            "HIKYAKU_ADMIN_LISTEN": admin,
            "HIKYAKU_ADMIN_ADDRESS": admin,
            "AWS_EC2_METADATA_DISABLED": "true",
            # A schedule in the database's local time would be nine hours late.
            "PGTZ": "Asia/Tokyo",
        }
        self.log = self.directory / "log"
        with self.log.open("a") as log:
            self.shell = subprocess.Popen(
                ["bash", "-euo", "pipefail"],
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                cwd=self.directory,
                env=self.environment,
                text=True,
                start_new_session=True,
            )
        self.addCleanup(self.shell.stdin.close)
        self.addCleanup(end_group, self.shell)

    def wait_for_log(self, text: str) -> None:
        wait_until(repr(text), lambda: self.shell.poll() is not None or text in self.log.read_text())
        self.assertIsNone(self.shell.poll(), "a command failed")

    def step(self, number: int, then: str = "") -> None:
        commands = block(number).replace("127.0.0.1:9324", self.address)
        print(commands, then, f"echo finished step {number}", sep="\n", file=self.shell.stdin, flush=True)
        self.wait_for_log(f"finished step {number}")

    def output(self, command: str, status: int = 0) -> str:
        done = subprocess.run(
            ["bash", "-c", command],
            cwd=self.directory,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=DEADLINE_SECONDS,
            check=False,
        )
        self.assertEqual(done.returncode, status, done.stderr)
        return (done.stderr if status else done.stdout).strip()

    def wait_for_output(self, command: str, pattern: str) -> None:
        wait_until(f"{pattern!r} from {command}", lambda: re.search(pattern, self.output(command)))

    def wait_for_listing(self, step: int) -> None:
        self.wait_for_output(block(step).splitlines()[-1], f"^{re.escape(block(step, 'text'))}$")

    def queued_orders(self, queue: str) -> list[int]:
        messages = json.loads(self.output(f"hikyaku peek {queue} -o json"))
        return sorted(json.loads(message["Body"])["order"] for message in messages)

    def test_the_order_service_works_as_its_readme_says(self) -> None:
        try:
            self.follow_readme()
        except AssertionError as error:
            self.fail(f"{error}\n{self.log.read_text()}")

    def follow_readme(self) -> None:
        self.step(2)
        self.wait_for_log("4 queues are ready")
        self.assertIn("AWS_ENDPOINT_URL=http://127.0.0.1:9324", block(3))
        self.step(3)
        self.step(4)
        self.wait_for_listing(4)

        # Outbox and topic: shipping gets neither the rolled-back payment of order 1 nor the events of new orders.
        # Billing gets the payments too, and cancels the schedules.
        self.assertIn("order 99 does not exist", self.output("python orders.py pay 1 99", status=1))
        self.step(5)
        self.wait_for_output("psql -XAtc 'SELECT count(*) FROM hikyaku_outbox' \"$DATABASE_URL\"", "^0$")
        wait_until("exactly the committed payments", lambda: self.queued_orders("shipping") == [1, 2, 3])
        self.wait_for_output("hikyaku schedule list -o name", "^$")
        self.wait_for_output("hikyaku queue show shipping", r"held messages +1\b")

        # Flow control: while row locks stall acme's first shipment, its second is held, and that of globex passes.
        locks = self.session("\\connect shop\nBEGIN; SELECT FROM orders WHERE customer = 'acme' FOR UPDATE")
        self.step(6)
        self.wait_for_log("shipping order 3 to globex")
        self.wait_for_output(
            "hikyaku queue show shipping", r"acme\W+1 waiting, 1 in flight, held by Hikyaku.MaxInFlightPerGroup"
        )
        locks.sql("COMMIT")

        # Schedule: the unpaid order gets its reminder, and the schedule deletes itself.
        self.wait_for_listing(6)
        self.wait_for_output("hikyaku schedule list -o name", "^$")

        # Worker: each message is deleted after it was handled, and a duplicate has no effect.
        for queue in ("billing", "reminders", "shipping"):
            self.output(f"""hikyaku send {queue} '{{"order": 1}}'""")
            wait_until(f"{queue} to be empty", lambda queue=queue: not self.queued_orders(queue))
        self.assertEqual(self.queued_orders("failed"), [])
        self.step(7, then="wait")
        self.assertCountEqual(re.findall(r"shipping order (\d)", self.log.read_text()), ["1", "2", "3"])
        self.assertEqual(re.findall(r"to pay order (\d)", self.log.read_text()), ["4"])
