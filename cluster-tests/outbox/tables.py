"""Tables as applications have them: other types, reused ids, policies, bad bytes and dead rows."""

import re
import signal
import statistics

from case import ACTIVE, Case, by_group, numbers, servers, sql
from harness import wait_until
from servers import PASSWORD

BLOATED = "an old snapshot keeps deleted rows"
SNAPSHOT = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1"


def view(table: str, **expressions: str) -> str:
    """The definition of `TABLE_view`, in which expressions replace some columns."""
    names = ["seq", "id", "destination", "group_id", "body", "attributes", "created_at", "error"]
    columns = ", ".join(f"{expressions.get(name, name)} AS {name}" for name in names)
    return f"CREATE VIEW {table}_view AS SELECT {columns} FROM {table}"


def database(name: str, options: str = "") -> str:
    sql(f"CREATE DATABASE {name} TEMPLATE template0 {options}")
    return servers.url.replace("/postgres?", f"/{name}?")


class Tables(Case):
    def test_serial_ids_lose_no_row_with_two_databases_and_a_restarted_sequence(self) -> None:
        queue, self.table = servers.create_queue("serials.fifo"), "serials_view"
        for url in [servers.url, database("second")]:
            servers.create_table("serials", url)
            sql(view("serials", id="seq"), url)
            self.relay(DATABASE_URL=url)
            for day in ["2026-01-01", "2026-01-02"]:
                rows = f"SELECT 'serials.fifo', 'a', n, '{day}' FROM generate_series(1, 5) n"
                sql("TRUNCATE serials RESTART IDENTITY", url)
                sql(f"INSERT INTO serials (destination, group_id, body, created_at) {rows}", url)
                wait_until("an empty table", lambda url=url: sql("SELECT count(*) FROM serials", url) == "0")
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(5) * 4})

    def test_a_repeated_or_null_uuid_loses_no_row(self) -> None:
        queue = self.create("uuids")
        self.insert("uuids.fifo", "'a'", 5)
        sql("ALTER TABLE uuids ALTER id DROP NOT NULL; UPDATE uuids SET id = CASE WHEN seq < 4 THEN md5('')::uuid END")
        self.relay()
        self.wait_for_rows(0)
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(5)})

    def test_a_reused_uuid_loses_no_row_with_two_databases_and_restarted_relays(self) -> None:
        queue, self.table = servers.create_queue("constant.fifo"), "constant"
        for url in [servers.url, database("another")]:
            servers.create_table("constant", url)
            for _ in range(2):
                row = "md5('')::uuid, 'constant.fifo', 'a', '1'"
                sql("TRUNCATE constant RESTART IDENTITY", url)
                sql(f"INSERT INTO constant (id, destination, group_id, body) VALUES ({row})", url)
                relay = self.relay(DATABASE_URL=url)
                wait_until("an empty table", lambda url=url: sql("SELECT count(*) FROM constant", url) == "0")
                relay.stop()
        self.assertEqual(by_group(servers.drain(queue)), {"a": ["1"] * 4})

    def test_an_unsent_row_with_the_seq_and_uuid_of_a_sent_one_is_not_deleted(self) -> None:
        queue = self.create("twin")
        sql("ALTER TABLE twin ALTER id SET DEFAULT md5('')::uuid")
        self.insert("twin.fifo", "'a'", 1)
        self.block_deletes()
        self.relay().wait_for("no delete")
        sql("""BEGIN; TRUNCATE twin RESTART IDENTITY; DROP TRIGGER fail ON twin;
            INSERT INTO twin (destination, group_id, body) VALUES ('twin.fifo', 'a', '2'); COMMIT""")
        self.wait_for_rows(0)
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(2)})

    def test_an_unsent_row_with_the_seq_and_id_of_a_sent_one_is_not_deleted(self) -> None:
        queue = self.create("reused")
        self.insert("reused.fifo", "'a'", 1)
        self.block_deletes()
        sql(view("reused", id="seq"))
        self.table = "reused_view"
        self.relay().wait_for("no delete")
        sql("""BEGIN; TRUNCATE reused RESTART IDENTITY; DROP TRIGGER fail ON reused;
            INSERT INTO reused (destination, group_id, body) VALUES ('reused.fifo', 'a', '1'); COMMIT""")
        self.wait_for_rows(0)
        self.assertEqual(by_group(servers.drain(queue)), {"a": ["1", "1"]})

    def test_a_crash_repeats_nothing_from_a_view(self) -> None:
        for name, expression in [("counted", "seq"), ("computed", "gen_random_uuid()"), ("stored", "id")]:
            queue = self.create(name)
            self.insert(f"{name}.fifo", "'a'", 12)
            self.block_deletes()
            sql(view(name, id=expression, created_at="now()"))
            self.table = f"{name}_view"
            relay = self.relay()
            relay.wait_for("no delete")
            relay.stop()
            sql(f"DROP TRIGGER fail ON {name}")
            self.relay()
            self.wait_for_rows(0)
            self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(12)})

    def test_row_level_security_is_an_error_and_the_age_grows(self) -> None:
        queue = self.create("hidden")
        sql(f"CREATE USER tenant PASSWORD '{PASSWORD}'; GRANT ALL ON hidden TO tenant")
        sql(f"{view('hidden')}; ALTER VIEW hidden_view OWNER TO tenant")
        direct = self.relay(DATABASE_URL=servers.url.replace("app@", "tenant@"))
        direct.wait_for(ACTIVE)
        sql("""CREATE POLICY own ON hidden USING (group_id = current_setting('app.tenant', true));
            ALTER TABLE hidden ENABLE ROW LEVEL SECURITY""")
        self.insert("hidden.fifo", "'a'", 3)
        self.table = "hidden_view"
        indirect = self.relay()
        for relay in [direct, indirect]:
            relay.wait_for("row-level security can hide rows")
            self.assertRegex(relay.log(), "ERROR.*hidden from the role tenant")
            wait_until("a growing age", lambda relay=relay: relay.metric("oldest_row_age_seconds") > 1)
            self.assertEqual(relay.status("/readyz"), 503)
        indirect.stop()
        sql("CREATE POLICY relay ON hidden TO tenant USING (true)")
        self.wait_for_rows(0)
        wait_until("the recovery", lambda: direct.metric("oldest_row_age_seconds") == 0)
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(3)})

    def test_an_invalid_byte_holds_back_only_its_group(self) -> None:
        queue, self.table = servers.create_queue("bytes.fifo"), "bytes"
        for encoding, byte in [("sql_ascii", r"E'\xe9'"), ("win1252", r"E'\x81'")]:
            url = database(encoding, f"ENCODING '{encoding}'")
            servers.create_table("bytes", url)
            rows = f"""('bytes.fifo', 'a', {byte}), ('bytes.fifo', 'a', 'behind'), ('bytes.fifo', {byte}, 'x'),
                ({byte}, 'b', 'x'), ('bytes.fifo', 'b', 'é')"""
            sql(f"INSERT INTO bytes (destination, group_id, body) VALUES {rows}", url)
            relay = self.relay(DATABASE_URL=url)
            state = "SELECT seq, error ~ 'UTF-?8' FROM bytes ORDER BY seq"
            wait_until("the reasons", lambda url=url, state=state: sql(state, url) == "1|t\n2|\n3|t\n4|t")
            self.assertRegex(relay.log(), r"row cannot be sent.*seq\D+1\b")
            self.assertEqual(by_group(servers.drain(queue)), {"b": ["é"]})

    def test_a_row_that_cannot_be_computed_marked_or_deleted_holds_back_only_its_group(self) -> None:
        queue = self.create("stuck", "")
        sql(f"""INSERT INTO stuck (destination, group_id, body) VALUES
                ('stuck', 'cast', 'x'), ('stuck', 'check', '0'), ('stuck', 'trigger', '0'), ('stuck', 'key', '99');
            ALTER TABLE stuck ALTER error TYPE varchar(22), ADD CHECK (seq <> 2 OR error IS NULL);
            CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
            CREATE TRIGGER skip BEFORE UPDATE ON stuck FOR EACH ROW WHEN (OLD.seq = 3) EXECUTE FUNCTION skip();
            CREATE TABLE referrer (seq bigint REFERENCES stuck); INSERT INTO referrer VALUES (4);
            UPDATE stuck SET created_at = 'infinity' WHERE seq = 1;
            {view("stuck", body="nullif(body::int, 0)")}""")
        self.insert("stuck", "(ARRAY['cast', 'check', 'trigger'])[n]", 3)
        self.insert("stuck", "'good'", 25)
        self.table = "stuck_view"
        relay = self.relay()
        self.wait_for_rows(7)
        self.assertEqual(sql("SELECT error FROM stuck WHERE seq = 1"), "the row cannot be read")
        self.assertRegex(relay.log(), r"ERROR.*row cannot be marked or deleted.*seq\D+2\b.*stuck_check")
        sql("ALTER TABLE stuck DROP CONSTRAINT stuck_check; DROP TRIGGER skip ON stuck; DELETE FROM referrer")
        self.wait_for_rows(2, "error = 'body is null'")
        self.wait_for_rows(6)
        self.assertCountEqual([message["Body"] for message in servers.drain(queue)], [*numbers(25), "99"])
        self.assertNotIn("database error", relay.log())

    def test_columns_may_have_other_types(self) -> None:
        queue = self.create("typed")
        sql(r"""CREATE TYPE target AS ENUM ('typed.fifo');
            ALTER TABLE typed ALTER body TYPE bytea USING NULL, ALTER group_id TYPE uuid USING NULL,
                ALTER destination TYPE target USING NULL;
            INSERT INTO typed (destination, group_id, body)
                SELECT 'typed.fifo', md5(n::text)::uuid, '\x61ff' FROM generate_series(1, 1100) n;
            INSERT INTO typed (destination, group_id, body) VALUES ('typed.fifo', repeat('f', 32)::uuid, 'é')""")
        relay = self.relay()
        self.wait_for_rows(1_100, "error = 'body is not valid UTF-8 at byte 1'")
        self.wait_for_rows(1_100)
        self.assertEqual(by_group(servers.drain(queue)), {"ffffffff-ffff-ffff-ffff-ffffffffffff": ["é"]})
        self.assertNotIn("lacks the indexes", relay.log())

    def test_a_type_that_cannot_work_stops_the_relay_at_its_start(self) -> None:
        servers.create_table("mistyped")
        sql(view("mistyped", seq="seq::text"))
        self.table = "mistyped_view"
        self.assert_rejected("operator does not exist")

    def bloat(self, rows: int) -> None:
        """Leaves dead rows in the group `a`, in groups of their own and without a group."""
        self.session(SNAPSHOT)
        self.insert(self.table, "(ARRAY['a', n::text])[n % 3]", rows)
        sql(f"DELETE FROM {self.table} WHERE error IS NULL")

    def test_reads_skip_the_rows_that_an_old_snapshot_keeps(self) -> None:
        queue, dead_rows = self.create("bloated", ""), 15_000
        sql("INSERT INTO bloated (destination, group_id, body, error) VALUES ('bloated', 'held', 'x', 'held')")
        self.bloat(dead_rows)
        self.insert("bloated", "'held'", 1)
        # PostgreSQL logs the buffers that each statement has read.
        settings = ["session_preload_libraries%3Dauto_explain", "auto_explain.log_min_duration%3D0"]
        settings += [f"auto_explain.log_{name}" for name in ["analyze%3Don", "buffers%3Don", "timing%3Doff"]]
        relay = self.relay(DATABASE_URL=f"{servers.url}&options=-c{'%20-c'.join(settings)}")
        relay.wait_for(BLOATED)
        for _ in range(2):
            start = len(servers.postgres.log())
            self.insert("bloated", "(ARRAY['a'])[n % 2]", 100)
            self.wait_for_rows(2)
        self.assertEqual((relay.stop(signal.SIGTERM), servers.depth(queue)), (0, 200))
        plans = servers.postgres.log()[start:].split("Query Text: ")
        pages = int(sql("SELECT pg_relation_size('bloated') / 8192"))
        for kind in ["AS head", "group_id IS NULL", "AS scanned"]:
            buffers = [int(re.findall(r"shared hit=(\d+)", plan + "shared hit=0")[0]) for plan in plans if kind in plan]
            self.assertLess(statistics.median_low(buffers), pages / 5, kind)

    def test_late_rows_keep_their_order_behind_an_old_snapshot(self) -> None:
        queue, columns = self.create("late"), "late (destination, group_id, body)"
        sql("INSERT INTO late (destination, group_id, body, error) VALUES ('late.fifo', 'held', '1', 'held')")
        self.bloat(6_000)
        relay = self.relay()
        relay.wait_for(BLOATED)
        writer = self.session(f"BEGIN; INSERT INTO {columns} VALUES ('late.fifo', 'slow', '1')")
        for _ in range(4):
            self.insert("late.fifo", "'a'", 1)
            self.wait_for_rows(1)
        writer.sql(f"""INSERT INTO {columns} VALUES ('late.fifo', 'slow', '2'), ('late.fifo', 'held', '2');
            UPDATE late SET error = NULL WHERE seq = 1; COMMIT""")
        self.wait_for_rows(0)
        self.assertNotIn("cannot skip", relay.log())
        sql("ALTER TABLE late ALTER seq RESTART")
        self.insert("late.fifo", "'restarted'", 2)
        self.wait_for_rows(0)
        expected = {"a": ["1"] * 4, "slow": numbers(2), "held": numbers(2), "restarted": numbers(2)}
        self.assertEqual(by_group(servers.drain(queue)), expected)
