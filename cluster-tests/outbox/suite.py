"""`hikyaku outbox` between a real PostgreSQL and a development server. Start it with `run`."""

import json
import os
import re
import signal
import unittest
from pathlib import Path

from case import ACTIVE, STANDBY, Case, by_group, numbers, servers, sql
from connections import Connections
from harness import Process, free_port, wait_until
from servers import BINARY, PASSWORD, StallingProxy, request
from tables import Tables
from walkthrough import Walkthrough

__all__ = ["Connections", "Outbox", "Tables", "Walkthrough"]

PAGE = Path(__file__).parents[2] / "docs/outbox.md"

# The entity's row is locked before the insert, as the page requires. The pause makes `seq` values commit out of order.
WRITER = r"""
\set entity random(1, 12)
\set pause random(0, 8)
\set fate random(1, 5)
BEGIN;
UPDATE entities SET version = version + 1 WHERE id = :entity;
INSERT INTO crashes (destination, group_id, body) SELECT 'crashes.fifo', id, version FROM entities WHERE id = :entity;
\sleep :pause ms
\if :fate = 1
ROLLBACK;
\else
COMMIT;
\endif
"""


class Outbox(Case):
    def test_committed_rows_arrive_once_and_in_order_while_relays_are_killed(self) -> None:
        queue = self.create("crashes")
        sql("CREATE TABLE entities AS SELECT id, 0 AS version FROM generate_series(1, 12) id")
        (servers.directory / "writer.sql").write_text(WRITER)
        writers = Process(servers, ["pgbench", "-n", "-c4", "-R300", "-T120", "-fwriter.sql", servers.url])
        self.addCleanup(writers.stop)
        active = self.relay("--failover-timeout=2")
        active.wait_for(ACTIVE)
        for _ in range(4):
            standby = self.relay("--failover-timeout=2")
            standby.wait_for(STANDBY)
            wait_until("sends", lambda relay=active: relay.metric("sent_total") >= 40)
            self.assertEqual((active.metric("active"), standby.metric("sent_total")), (1, 0))
            active.stop()
            standby.wait_for(ACTIVE)
            active = standby
        self.assertEqual(writers.stop(), -signal.SIGKILL, writers.log())
        sql("BEGIN; LOCK entities; COMMIT")
        self.wait_for_rows(0)
        versions = json.loads(sql("SELECT json_object_agg(id, version) FROM entities WHERE version > 0"))
        self.assertEqual(by_group(servers.drain(queue)), {id: numbers(last) for id, last in versions.items()})
        self.assertGreater(int(sql("SELECT last_value FROM crashes_seq_seq")), sum(versions.values()), "no rollback")

    def test_large_batches_are_used_while_the_queue_accepts_them(self) -> None:
        def batches() -> int:
            page = request(servers.port, "GET", "/metrics")
            return sum(map(int, re.findall(r'requests_total{action="SendMessageBatch",code="OK"} (\d+)', page)))

        queue = self.create("large_batches")
        self.relay("--concurrency=1")
        # The relay looks the size up for its first batch, which has ten rows.
        for size, expected in (("50", 3), ("", 11)):
            servers.sqs("SetQueueAttributes", QueueUrl=queue, Attributes={"Hikyaku.MaximumBatchSize": size})
            before = batches()
            self.insert("large_batches.fifo", "n", 110)
            self.wait_for_rows(0)
            self.assertEqual(batches() - before, expected)
            self.assertEqual(by_group(servers.drain(queue)), {number: [number] for number in numbers(110)})

    def test_a_crash_between_send_and_delete_repeats_nothing_on_a_fifo_queue(self) -> None:
        queue = self.create("repeats")
        self.insert("repeats.fifo", "'a'", 25)
        self.block_deletes()
        relay = self.relay()
        relay.wait_for("no delete")
        relay.stop()
        self.assertGreater(servers.depth(queue), 0)
        sql("DROP TRIGGER fail ON repeats")
        self.relay()
        self.wait_for_rows(0)
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(25)})

    def test_such_a_crash_repeats_nothing_on_a_standard_queue_that_deduplicates(self) -> None:
        self.create("windowed")
        window = {"Hikyaku.DeduplicationSeconds": "600"}
        queue = servers.sqs("CreateQueue", QueueName="windowed", Attributes=window)["QueueUrl"]
        self.insert("windowed", "'a'", 5)
        self.block_deletes()
        relay = self.relay()
        relay.wait_for("no delete")
        relay.stop()
        sql("DROP TRIGGER fail ON windowed")
        self.relay()
        self.wait_for_rows(0)
        self.assertEqual(servers.depth(queue), 5)

        # The relay does not know of this change yet.
        servers.sqs("SetQueueAttributes", QueueUrl=queue, Attributes=dict.fromkeys(window, ""))
        self.insert("windowed", "'a'", 1)
        self.wait_for_rows(0)
        self.assertEqual(servers.depth(queue), 6)

    def test_database_failures_repeat_nothing_on_a_standard_queue(self) -> None:
        queue = self.create("restarts", "")
        self.insert("restarts", "NULL", 30)
        self.block_deletes()
        relay = self.relay()
        relay.wait_for("no delete")
        sql("DROP TRIGGER fail ON restarts")
        self.wait_for_rows(0)
        servers.stop_database()
        try:
            wait_until("the outage", lambda: relay.metric("database_up") == 0)
        finally:
            servers.start_database()
        self.insert("restarts", "NULL", 5)
        self.wait_for_rows(0)
        self.assertCountEqual([it["Body"] for it in servers.drain(queue)], numbers(30) + numbers(5))

    def test_a_suppressed_delete_is_reported_and_repeats_nothing(self) -> None:
        queue = self.create("kept", "")
        sql(f"""CREATE USER restricted PASSWORD '{PASSWORD}'; GRANT SELECT, UPDATE, DELETE ON kept TO restricted;
            CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
            ALTER TABLE kept ENABLE ROW LEVEL SECURITY; CREATE POLICY reads ON kept FOR SELECT USING (true)""")
        relay = self.relay(DATABASE_URL=servers.url.replace("app@", "restricted@"))
        causes = [
            ("", "CREATE POLICY deletes ON kept FOR DELETE USING (true)"),
            (
                "CREATE TRIGGER keep BEFORE DELETE ON kept FOR EACH ROW EXECUTE FUNCTION keep()",
                "DROP TRIGGER keep ON kept",
            ),
            ("CREATE RULE keep AS ON DELETE TO kept DO INSTEAD NOTHING", "DROP RULE keep ON kept"),
        ]
        for seq, (cause, remedy) in enumerate(causes, 1):
            sql(f"{cause}; INSERT INTO kept (destination, body) VALUES ('kept', '{seq}')")
            relay.wait_for(f"did not remove the sent row with seq {seq}: check for row-level security")
            sql(remedy)
            self.wait_for_rows(0)
        self.assertCountEqual([it["Body"] for it in servers.drain(queue)], numbers(3))

    def test_a_locked_row_holds_back_only_its_group(self) -> None:
        queue, other = self.create("locked", ""), servers.create_queue("unlocked")
        self.insert("locked", "'a'", 25)
        sql("""INSERT INTO locked (destination, group_id, body) VALUES
            ('locked', NULL, 'updated'), ('locked', 'b', 'deleted'), ('locked', 'c', ''), ('locked', 'c', 'behind')""")
        locks = """BEGIN; SELECT FROM locked WHERE seq IN (1, 28) FOR UPDATE; DELETE FROM locked WHERE seq = 27;
            UPDATE locked SET created_at = now() WHERE seq = 26; UPDATE locked SET error = NULL WHERE seq = 1"""
        # The transaction commits when the file exists.
        wait = r"\! touch locked; until [ -e unlock ]; do sleep 0.03; done"
        holder = Process(servers, ["psql", "-X", servers.url, "-c", locks, "-c", wait, "-c", "COMMIT"])
        self.addCleanup(holder.wait)
        self.addCleanup((servers.directory / "unlock").touch)
        wait_until("the locks", (servers.directory / "locked").exists)
        relay = self.relay()
        relay.wait_for("row is locked by another transaction")
        self.assertRegex(relay.log(), r"row is locked.*seq\D+(1|26|27|28)\b")
        self.insert("locked", "'d'", 12)
        self.insert("unlocked", "'a'", 12)
        self.wait_for_rows(0, "seq > 29")
        self.assertEqual(
            (servers.depth(other), sql("SELECT count(*) FROM locked WHERE seq BETWEEN 11 AND 25")), (12, "15")
        )
        (servers.directory / "unlock").touch()
        self.wait_for_rows(2)
        self.wait_for_rows(1, "error IS NOT NULL")
        bodies = [it["Body"] for it in servers.drain(queue)]
        # With another `created_at`, a row cannot be told from a new one that reuses its `seq` and `id`.
        self.assertCountEqual(bodies, [*numbers(25), *numbers(12), "updated", "updated", "deleted"])
        self.assertNotIn("database error", relay.log())

    def test_a_standby_replaces_a_hung_relay(self) -> None:
        queue = self.create("hung", "")
        hung = self.relay("--failover-timeout=1")
        hung.wait_for(ACTIVE)
        hung.child.send_signal(signal.SIGSTOP)
        self.insert("hung", "n % 3", 20)
        standby = self.relay("--failover-timeout=4")
        self.wait_for_rows(0)
        hung.child.send_signal(signal.SIGCONT)
        hung.wait_for(STANDBY)
        self.assertEqual(standby.stop(signal.SIGTERM), 0)
        self.assertCountEqual([it["Body"] for it in servers.drain(queue)], numbers(20))

    def test_a_graceful_shutdown_deletes_all_that_was_sent(self) -> None:
        queue = self.create("shutdown", "")
        self.insert("shutdown", "n % 4", 5_000)
        relay = self.relay()
        wait_until("sends", lambda: servers.depth(queue))
        self.assertEqual(relay.stop(signal.SIGTERM), 0)
        self.assertEqual(servers.depth(queue) + int(sql("SELECT count(*) FROM shutdown")), 5_000)

    def test_a_shutdown_during_a_measurement_is_graceful(self) -> None:
        self.create("measured")
        self.table = "slow"
        sql("""CREATE FUNCTION slow() RETURNS timestamptz STABLE LANGUAGE sql AS 'SELECT now() FROM pg_sleep(0.7)';
            CREATE VIEW slow AS SELECT seq, id, destination, group_id, body, attributes, slow() AS created_at, error
                FROM measured;
            INSERT INTO measured (destination, body, error) VALUES ('measured.fifo', 'x', 'held')""")
        relay = self.relay()
        relay.wait_for(ACTIVE)
        wait_until("a measurement", lambda: sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))
        self.assertEqual(relay.stop(signal.SIGTERM), 0)
        self.assertNotIn("WARN", relay.log())

    def test_a_bad_row_holds_back_only_its_group(self) -> None:
        queue = self.create("bad")
        sql(r"""INSERT INTO bad (destination, group_id, body, attributes, created_at)
            SELECT 'bad.fifo', *, now() - interval '1 hour' FROM (VALUES
            ('control', E'\x01', NULL::jsonb), ('empty', '', NULL), ('flag', 'x', '{"paid": true}'), ('good', '0', NULL),
            ('huge', repeat('x', 5000000), NULL), ('large', repeat('x', 1048576), NULL), ('list', 'x', '[]'),
            ('escapes', repeat(E'\x01', 1000000), NULL), ('name', 'x', '{"a b": 1}'), ('with space', 'x', NULL),
            ('typed', 'x', '{"n": {"DataType": "Number", "StringValue": 3}}'),
            ('ten', 'x', (SELECT jsonb_object_agg('a' || n, n) FROM generate_series(1, 10) n)),
            (NULL, 'x', NULL)) AS bad""")
        self.insert("bad.fifo", "'control'", 5_000)
        self.insert("bad.fifo", "'flag'", 2)
        self.insert("bad.fifo", "'good'", 15)
        relay = self.relay()
        self.wait_for_rows(12, "error IS NOT NULL")
        self.wait_for_rows(0, "group_id = 'good'")
        self.assertEqual(by_group(servers.drain(queue)), {"good": ["0", *numbers(15)]})
        errors = json.loads(sql("SELECT json_object_agg(coalesce(group_id, ''), error) FROM bad WHERE error > ''"))
        for group, reason in [
            ("control", "#x1"),
            ("empty", "body is empty"),
            ("ten", "OutboxId counts too"),
            ("typed", "each a JSON string"),
            ("flag", 'attribute "paid"'),
            ("huge", "5000000 bytes"),
            ("large", "maximum is 1048576"),
            ("list", "not a JSON object"),
            ("with space", "MessageGroupId"),
            ("", "group_id is null"),
        ]:
            self.assertIn(reason, errors[group])
        wait_until("the count of failed rows", lambda: relay.metric("failed_rows") == 12)
        self.assertGreater(relay.metric("oldest_row_age_seconds"), 3_600)
        sql("UPDATE bad SET attributes = NULL, error = NULL WHERE group_id = 'flag'")
        self.wait_for_rows(0, "group_id = 'flag'")
        self.assertEqual(by_group(servers.drain(queue)), {"flag": ["x", "1", "2"]})

    def test_pages_reach_every_group_behind_held_back_ones(self) -> None:
        queue = self.create("pages", "")
        self.insert("pages", "'a' || n", 1_100)
        sql("UPDATE pages SET error = 'held'")
        self.insert("pages", "'a' || n", 1_100)
        self.insert("pages", "'b' || n", 1_100)
        self.insert("pages", "NULL", 1_100)
        self.insert("pages", "'c' || n % 2", 8)
        sql("UPDATE pages SET body = repeat('x', 700000) WHERE group_id LIKE 'c%'")
        self.relay()
        self.wait_for_rows(0, "group_id IS NULL OR group_id NOT LIKE 'a%'")
        self.wait_for_rows(2_200)
        self.assertEqual(servers.depth(queue), 2_208)

    def test_a_missing_queue_is_retried_and_delays_no_other(self) -> None:
        queue = self.create("missing")
        self.insert("later.fifo", "'a'", 12)
        sql("INSERT INTO missing (destination, body) SELECT 'absent-' || n, n FROM generate_series(1, 70) n")
        self.insert(queue, "'a'", 2)
        self.insert("arn:aws:sqs:us-east-1:000000000000:missing.fifo", "'b'", 2)
        self.relay()
        self.wait_for_rows(71, "error LIKE 'retrying: NonExistentQueue%'")
        later = servers.create_queue("later.fifo")
        self.wait_for_rows(70)
        self.assertEqual(by_group(servers.drain(later)), {"a": numbers(12)})
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(2), "b": numbers(2)})

    def test_destinations_that_do_not_respond_delay_no_other(self) -> None:
        queue = self.create("stalled")
        proxy = StallingProxy(servers.port, b"stalled-")
        self.addCleanup(proxy.stop)
        sql("INSERT INTO stalled (destination, body) SELECT 'stalled-' || n % 5, n FROM generate_series(1, 500) n")
        relay = self.relay(f"--endpoint-url=http://127.0.0.1:{proxy.server_port}")
        wait_until("all their connections", lambda: len(proxy.stalled) == 5 * 8)
        self.insert("stalled.fifo", "'a'", 15)
        self.wait_for_rows(500)
        self.assertEqual(relay.metric("retries_total"), 0)
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(15)})

    def test_topics_and_queues_get_bodies_and_attributes_unchanged(self) -> None:
        body = "a&b=<c> é😀\n\"'"
        attributes = '{"s": "é &", "n": 12345678901234567890.5, "b": {"DataType": "Binary", "BinaryValue": "AAE="}}'
        self.table = "topics"
        servers.create_table("topics")
        self.relay()
        for name in ["events", "events.fifo"]:
            queue = servers.create_queue(name)
            topic, queue_arn = (f"arn:aws:{service}:us-east-1:000000000000:{name}" for service in ["sns", "sqs"])
            fifo = {"Attributes.entry.1.key": "FifoTopic", "Attributes.entry.1.value": "true"}
            servers.sns("CreateTopic", {"Name": name} | (fifo if "." in name else {}))
            raw = {"Attributes.entry.1.key": "RawMessageDelivery", "Attributes.entry.1.value": "true"}
            servers.sns("Subscribe", {"TopicArn": topic, "Protocol": "sqs", "Endpoint": queue_arn} | raw)
            ids = sql(f"""INSERT INTO topics (destination, group_id, body, attributes) VALUES
                ('{topic}', 'a', $${body}$$, '{attributes}'), ('{name}', 'a', $${body}$$, '{attributes}'),
                ('{topic}', 'bad', 'x', '{{"a b": 1}}') RETURNING id""").split()
            self.wait_for_rows(1, f"id = '{ids[2]}' AND error NOT LIKE 'retrying%'")
            wait_until("both messages", lambda queue=queue: servers.depth(queue) == 2)
            messages = servers.drain(queue)
            self.assertCountEqual([it["MessageAttributes"].pop("OutboxId")["StringValue"] for it in messages], ids[:2])
            expected = {
                "s": {"DataType": "String", "StringValue": "é &"},
                "n": {"DataType": "Number", "StringValue": "12345678901234567890.5"},
                "b": {"DataType": "Binary", "BinaryValue": "AAE="},
            }
            self.assertEqual([(it["Body"], it["MessageAttributes"]) for it in messages], [(body, expected)] * 2)
        self.insert(topic, "'b'", 12)
        wait_until("the group", lambda: servers.depth(queue) == 12)
        self.assertEqual(by_group(servers.drain(queue)), {"b": numbers(12)})

    def test_a_view_with_an_unusual_name_maps_other_columns(self) -> None:
        queue = servers.create_queue("order.fifo")
        sql(r"""CREATE SCHEMA "Shop";
            CREATE TABLE events (seq serial PRIMARY KEY, id uuid DEFAULT gen_random_uuid(), aggregatetype varchar,
                aggregateid varchar, payload jsonb, created_at timestamp DEFAULT now(), error text);
            CREATE VIEW "Shop"."a""b'; \c" AS SELECT seq, id, aggregatetype || '.fifo' AS destination,
                aggregateid AS group_id, payload AS body, NULL::jsonb AS attributes, created_at, error FROM events;
            INSERT INTO events (aggregatetype, aggregateid, payload) VALUES ('order', 'a', '1'), ('order', 'a', '2')""")
        self.table = "Shop.a\"b'; \\c"
        self.relay().wait_for("lacks the indexes")
        self.table = "events"
        self.wait_for_rows(0)
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(2)})

    def test_mistakes_stop_the_relay_at_its_start(self) -> None:
        self.table = "mistakes"
        self.assert_rejected('relation "mistakes" does not exist')
        servers.create_table("mistakes")
        self.assert_rejected("authentication failed", PGPASSWORD="s3cret, but wrong")
        self.assert_rejected("cannot read absent", "--password-file=absent")
        sql(f"CREATE USER reader PASSWORD '{PASSWORD}'; GRANT SELECT, UPDATE ON mistakes TO reader")
        self.assert_rejected("permission denied", DATABASE_URL=servers.url.replace("app@", "reader@"))
        relay = self.relay("--password-file=password", PGPASSWORD="wrong")
        relay.wait_for(ACTIVE)
        self.assertNotIn("WARN", relay.log())

    def test_an_invalid_id_attribute_is_a_usage_error(self) -> None:
        self.table = "unused"
        for name in ["Outbox Id", "a" * 257, ".a", "a.", "a..b", "AWS.id", "amazon.id"]:
            relay = self.relay(f"--id-attribute={name}")
            self.assertEqual(relay.wait(), 2, relay.log())
            self.assertIn("attribute name", relay.log())
        for name in ["", "aws_Outbox-1.id", "a" * 256]:
            self.assertEqual(self.relay(f"--id-attribute={name}", "--print-schema").wait(), 0)

    def test_a_failed_connection_names_the_address(self) -> None:
        self.table, port = "unused", free_port()
        self.relay(DATABASE_URL=f"postgres://app@127.0.0.1:{port}/postgres").wait_for(f"at 127.0.0.1 port {port}: ")

    def test_tls_follows_sslmode(self) -> None:
        self.table = "tls"
        servers.create_table("tls")
        sql(f"CREATE USER encrypted PASSWORD '{PASSWORD}'; CREATE USER certified")
        sql("GRANT SELECT, UPDATE, DELETE ON tls TO encrypted, certified")

        def check(options: str, error: str = "", user: str = "encrypted", host: str = "127.0.0.1") -> None:
            url = f"postgres://{user}@{host}:{servers.database_port}/postgres?hostaddr=127.0.0.1&{options}"
            with self.subTest(options=options, host=host):
                if error:
                    self.assert_rejected(error, DATABASE_URL=url)
                else:
                    relay = self.relay(DATABASE_URL=url)
                    relay.wait_for(" relay")
                    self.assertIsNone(relay.child.poll())
                    relay.stop()

        check("sslmode=disable", "pg_hba.conf")
        check("sslmode=allow")
        check("")
        check("sslmode=require&channel_binding=require")
        check("sslmode=require&sslrootcert=other.crt", "UnknownIssuer")
        check("sslmode=prefer&sslrootcert=other.crt", user="app")
        check("sslmode=verify-ca&sslrootcert=ca.crt", host="localhost")
        check("sslmode=verify-full&sslrootcert=ca.crt", "not valid for name", host="localhost")
        check("sslmode=verify-full&sslrootcert=ca.crt&sslcert=certified.crt&sslkey=certified.key", user="certified")
        sql("ALTER SYSTEM SET ssl_cert_file = '../other.crt'; ALTER SYSTEM SET ssl_key_file = '../other.key'")
        sql("SELECT pg_reload_conf()")
        wait_until("the self-signed certificate", lambda: "other" in sql("SHOW ssl_cert_file"))
        check("sslmode=verify-full&sslrootcert=other.crt")
        check("sslmode=verify-full&sslrootcert=ca.crt", "invalid peer certificate")
        sql("ALTER SYSTEM SET ssl = off; SELECT pg_reload_conf()")
        wait_until("the end of TLS", lambda: sql("SHOW ssl") == "off")
        check("sslmode=require", "does not support TLS", user="app")

    def test_the_example_of_the_page_works(self) -> None:
        script = "".join(re.findall(r"^```sh .*\n((?:.*\n)*?)```", PAGE.read_text(), re.MULTILINE))
        assert script
        (servers.directory / "bin").mkdir()
        (servers.directory / "bin/hikyaku").symlink_to(BINARY)
        example = Process(
            servers,
            ["bash", "-euo", "pipefail", "-c", script.replace("http://127.0.0.1:9324", servers.endpoint)],
            PATH=f"{servers.directory}/bin:{os.environ['PATH']}",
            DATABASE_URL=servers.relay_url,
            HIKYAKU_ADMIN_ADDRESS=f"127.0.0.1:{servers.admin_port}",
        )
        self.addCleanup(os.killpg, example.child.pid, signal.SIGKILL)
        self.assertEqual(example.wait(), 0, example.log())
        self.assertIn('{"order": 7}', example.log())


if __name__ == "__main__":
    with servers:
        servers.start()
        Walkthrough.start_installation()
        unittest.main(verbosity=2)
