"""How the relay reaches its servers: libpq's options, several hosts, PgBouncer and failovers."""

import socket

from case import ACTIVE, STANDBY, Case, by_group, numbers, servers, sql
from harness import wait_until
from servers import PASSWORD, PgBouncer, Replica


class Connections(Case):
    def replica(self) -> Replica:
        replica = Replica(servers)
        self.addCleanup(replica.stop)
        return replica

    def assert_relayed_once(self, queue: str, url: str) -> None:
        rows = f"SELECT '{self.table}', n % 10, n FROM generate_series(1, 300) n"
        sql(f"INSERT INTO {self.table} (destination, group_id, body) {rows}", url)
        wait_until("an empty table", lambda: sql(f"SELECT count(*) FROM {self.table}", url) == "0")
        self.assertCountEqual([message["Body"] for message in servers.drain(queue)], numbers(300))

    def test_one_relay_is_active_after_pgbouncer_moves_to_a_promoted_replica(self) -> None:
        queue = self.create("promoted", "")
        replica, pgbouncer = self.replica(), PgBouncer(servers)
        self.addCleanup(pgbouncer.stop)
        first = self.relay(DATABASE_URL=pgbouncer.url)
        first.wait_for(ACTIVE)
        second = self.relay(DATABASE_URL=pgbouncer.url)
        second.wait_for(STANDBY)
        sql("SELECT pg_promote()", replica.url)
        pgbouncer.configure(replica.port)
        sql("RELOAD", pgbouncer.url.removesuffix("postgres") + "pgbouncer")
        locks = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND mode = 'ExclusiveLock'"
        wait_until("a lock on the new primary", lambda: sql(locks, replica.url))
        self.assert_relayed_once(queue, replica.url)
        first.wait_for("lost the table's lock")
        self.assertEqual(first.metric("active") + second.metric("active"), 1)

    def test_the_relay_passes_hung_and_read_only_hosts_and_follows_a_failover(self) -> None:
        queue = self.create("hosts", "")
        replica, hung = self.replica(), socket.create_server(("127.0.0.1", 0))
        self.addCleanup(hung.close)
        hosts = ",".join(f"127.0.0.1:{port}" for port in [hung.getsockname()[1], replica.port, servers.database_port])
        self.relay(DATABASE_URL=f"postgres://app@{hosts}/postgres?connect_timeout=2").wait_for(ACTIVE)
        hung.close()
        self.assert_relayed_once(queue, servers.url)
        servers.stop_database()
        self.addCleanup(servers.start_database)
        sql("SELECT pg_promote()", replica.url)
        self.assert_relayed_once(queue, replica.url)

    def test_what_psql_accepts_is_accepted_or_rejected_by_name(self) -> None:
        self.create("libpq")
        port = str(servers.database_port)
        (servers.directory / "passfile").write_text(f"*:1:*:*:wrong\n127.0.0.1:{port}:*:app:{PASSWORD}\n")
        (servers.directory / "passfile").chmod(0o600)
        (servers.directory / "services").write_text(f"[shop]\nhost=127.0.0.1\nport={port}\nuser=app\ndbname=postgres\n")
        for url, variables in [
            (f"{servers.url}&target_session_attrs=primary&gssencmode=disable&keepalives_count=3&sslsni=1", {}),
            ("postgres://", {"PGHOST": "127.0.0.1", "PGPORT": port, "PGUSER": "app", "PGDATABASE": "postgres"}),
            (f"{servers.url}&passfile=passfile", {"PGPASSWORD": ""}),
            (f"host={servers.directory} port={port} user=app dbname='postgres' sslmode=require", {}),
            ("service=shop", {"PGSERVICEFILE": "services", "PGPASSFILE": "passfile", "PGPASSWORD": ""}),
        ]:
            with self.subTest(url=url):
                servers.run("env", *map("=".join, variables.items()), "psql", "-Xw", url, "-c", "SELECT 1")
                relay = self.relay(DATABASE_URL=url, **variables)
                relay.wait_for(ACTIVE)
                relay.stop()
        self.assert_rejected("`sslcrl` is not supported", status=2, PGSSLCRL="revoked.pem")
        standby = f"{servers.url}&target_session_attrs=standby"
        self.assert_rejected("`target_session_attrs` is not supported", status=2, DATABASE_URL=standby)

    def test_a_revoked_login_is_an_error_and_the_age_grows(self) -> None:
        self.create("revoked")
        sql(f"CREATE USER revoked PASSWORD '{PASSWORD}'; GRANT ALL ON revoked TO revoked")
        relay = self.relay(DATABASE_URL=servers.url.replace("app@", "revoked@"))
        relay.wait_for(ACTIVE)
        wait_until("a measurement", lambda: relay.metric("oldest_row_age_seconds") == 0)
        sql("ALTER USER revoked NOLOGIN")
        sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'revoked'")
        relay.wait_for("not permitted to log in")
        self.assertRegex(relay.log(), "ERROR.*not permitted to log in")
        wait_until("a growing age", lambda: relay.metric("oldest_row_age_seconds") > 1)
        self.assertEqual((relay.status("/livez"), relay.status("/readyz")), (200, 503))
        sql("ALTER USER revoked LOGIN")
        wait_until("the recovery", lambda: relay.metric("oldest_row_age_seconds") == 0)

    def test_a_ready_standby_takes_over_with_the_lock_of_release_0_9(self) -> None:
        queue = self.create("handover")
        self.insert("handover.fifo", "'a'", 3)
        earlier = self.session("BEGIN; SELECT pg_advisory_xact_lock(x'68696b79'::int, 'handover'::regclass::oid::int)")
        relay = self.relay()
        relay.wait_for(STANDBY)
        wait_until("readiness", lambda: relay.status("/readyz") == 200)
        earlier.sql("ROLLBACK")
        self.wait_for_rows(0)
        self.assertEqual(by_group(servers.drain(queue)), {"a": numbers(3)})

    def test_the_endpoint_comes_from_the_variable_of_the_sdks(self) -> None:
        queue = self.create("variables", "")
        self.relay(AWS_ENDPOINT_URL_SQS=servers.endpoint)
        self.assert_relayed_once(queue, servers.url)
