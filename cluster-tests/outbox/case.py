"""The servers and steps that the tests of the outbox share."""

import unittest
from typing import Any

from harness import wait_until
from servers import Relay, Servers, Session

ACTIVE = "became the active relay"
STANDBY = "standing by"

servers = Servers()
sql = servers.sql


def by_group(messages: list[Any]) -> dict[str, list[str]]:
    groups: dict[str, list[str]] = {}
    for message in messages:
        groups.setdefault(message["Attributes"]["MessageGroupId"], []).append(message["Body"])
    return groups


def numbers(count: int) -> list[str]:
    return [str(number) for number in range(1, count + 1)]


class Case(unittest.TestCase):
    def create(self, name: str, suffix: str = ".fifo") -> str:
        """Creates a table and a queue of this name, and returns the queue's URL."""
        self.table = name
        servers.create_table(name)
        return servers.create_queue(name + suffix)

    def relay(self, *flags: str, **variables: str) -> Relay:
        relay = Relay(servers, self.table, *flags, **variables)
        self.addCleanup(relay.stop)
        return relay

    def insert(self, destination: str, group: str, count: int) -> None:
        """Inserts numbered rows. `group` is an SQL expression."""
        columns = f"{self.table} (destination, group_id, body)"
        sql(f"INSERT INTO {columns} SELECT '{destination}', {group}, n FROM generate_series(1, {count}) n")

    def wait_for_rows(self, count: int, condition: str = "true") -> None:
        query = f"SELECT count(*) FROM {self.table} WHERE {condition}"
        wait_until(f"{count} rows where {condition}", lambda: sql(query) == str(count))

    def assert_rejected(self, reason: str, *flags: str, status: int = 1, **variables: str) -> None:
        relay = self.relay(*flags, **variables)
        self.assertEqual(relay.wait(), status, relay.log())
        self.assertIn(reason, relay.log())
        self.assertNotIn("s3cret", relay.log())

    def block_deletes(self) -> None:
        """Makes deletes fail, after the relay has checked its privileges."""
        sql(f"""CREATE OR REPLACE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE $$no delete$$; END';
            CREATE TRIGGER fail BEFORE DELETE ON {self.table} FOR EACH ROW EXECUTE FUNCTION fail()""")

    def session(self, text: str) -> Session:
        session = Session(servers)
        self.addCleanup(session.close)
        session.sql(text)
        return session
