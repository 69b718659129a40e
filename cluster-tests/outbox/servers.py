"""Temporary servers on loopback for the tests of the outbox: PostgreSQL, PgBouncer, Hikyaku and relays."""

import contextlib
import http.client
import http.server
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import urllib.parse
from typing import Any

from harness import DEADLINE_SECONDS, Process, Workspace, free_port, free_ports, http_status, wait_until

BINARY = os.environ["HIKYAKU_BIN"]
PASSWORD = "s3cret p@ss/word"
AUTHORIZATION = (
    "AWS4-HMAC-SHA256 Credential=any/20260101/us-east-1/{}/aws4_request, SignedHeaders=host, Signature=" + "0" * 64
)
# PostgreSQL and PgBouncer do not run as root.
OWNER = "nobody" if os.geteuid() == 0 else None


def request(port: int, method: str, path: str, body: str | None = None, **headers: str) -> str:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE_SECONDS)) as connection:
        connection.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
        response = connection.getresponse()
        text = response.read().decode()
        assert response.status == 200, text
        return text


class Relay(Process):
    def __init__(self, servers: Servers, table: str, *flags: str, **variables: str) -> None:
        self.metrics_port = free_port()
        command = [BINARY, "outbox", "--table", table, "--metrics-listen", f"127.0.0.1:{self.metrics_port}", *flags]
        if not any(flag.startswith("--endpoint-url") for flag in flags) and "AWS_ENDPOINT_URL_SQS" not in variables:
            command += ["--endpoint-url", servers.endpoint]
        super().__init__(servers, command, None, **({"DATABASE_URL": servers.relay_url} | variables))

    def metric(self, name: str) -> float | None:
        lines = request(self.metrics_port, "GET", "/metrics").splitlines()
        return next((float(line.split()[1]) for line in lines if line.startswith(f"hikyaku_outbox_{name} ")), None)

    def status(self, path: str) -> int:
        return http_status(self.metrics_port, path)


class Session:
    """A connection that stays open between statements."""

    def __init__(self, servers: Servers) -> None:
        command = ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-o", os.devnull, servers.url]
        pipe = subprocess.PIPE
        self.child = subprocess.Popen(command, stdin=pipe, stdout=pipe, env=servers.environment, text=True)

    def sql(self, text: str) -> None:
        print(f"{text};\n\\echo done", file=self.child.stdin, flush=True)
        assert self.child.stdout.readline() == "done\n", text

    def close(self) -> None:
        self.child.communicate(timeout=DEADLINE_SECONDS)


class PgBouncer(Process):
    """In transaction mode."""

    def __init__(self, servers: Servers) -> None:
        self.port = free_port()
        self.url = f"postgres://app@127.0.0.1:{self.port}/postgres"
        self.settings = servers.directory / f"pgbouncer-{self.port}.ini"
        (servers.directory / "users").write_text(f'"app" "{PASSWORD}"\n')
        self.configure(servers.database_port)
        super().__init__(servers, ["pgbouncer", str(self.settings)], OWNER)
        self.wait_for("process up")

    def configure(self, database_port: int) -> None:
        self.settings.write_text(
            f"[databases]\npostgres = host=127.0.0.1 port={database_port}\n"
            f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {self.port}\nunix_socket_dir =\n"
            "pool_mode = transaction\nserver_round_robin = 1\nserver_login_retry = 1\n"
            "auth_type = scram-sha-256\nauth_file = users\nadmin_users = app\n"
        )


class Postgres(Process):
    # A fast shutdown, which also ends the backends.
    stop_signal = signal.SIGINT


class Replica(Postgres):
    """A streaming replica, which starts with the primary's present contents."""

    def __init__(self, servers: Servers) -> None:
        self.port = free_port()
        self.url = f"postgres://app@127.0.0.1:{self.port}/postgres?sslmode=disable"
        directory = f"replica-{self.port}"
        flags = ["--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest"]
        servers.run("pg_basebackup", "-d", servers.url, "-D", directory, *flags, user=OWNER)
        super().__init__(servers, ["postgres", "-D", directory, "-p", str(self.port)], OWNER)
        self.wait_for("ready to accept")


class StallingProxy(http.server.ThreadingHTTPServer):
    """Forwards requests to a port, but never responds to those that contain a marker."""

    request_queue_size = 128

    def __init__(self, port: int, marker: bytes) -> None:
        stalled = self.stalled = []
        stopped = self.stopped = threading.Event()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = self.rfile.read(int(self.headers["Content-Length"]))
                if marker in body:
                    stalled.append(body)
                    stopped.wait()
                    return
                response = request(port, "POST", "/", body.decode(), **self.headers).encode()
                self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + response)

        super().__init__(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def stop(self) -> None:
        self.stopped.set()
        self.shutdown()
        self.server_close()


class Servers(Workspace):
    """PostgreSQL with TLS and a development server, until `close`."""

    def __init__(self) -> None:
        super().__init__("outbox")

    def start(self, durable: bool = False, **server_variables: str) -> None:
        self.port, self.admin_port, self.database_port = free_ports(3)
        self.endpoint = f"http://127.0.0.1:{self.port}"
        self.url = self.relay_url = f"postgres://app@127.0.0.1:{self.database_port}/postgres?sslmode=disable"
        self.environment |= {
            "PGPASSWORD": PASSWORD,
            "PGCLIENTENCODING": "UTF8",
            "AWS_ACCESS_KEY_ID": "any",
            "AWS_SECRET_ACCESS_KEY": "any",
        }
        listen = ["--listen", f"127.0.0.1:{self.port}", "--admin-listen", f"127.0.0.1:{self.admin_port}"]
        self.hikyaku = Process(self, [BINARY, "dev", "--data-dir", "hikyaku", *listen], **server_variables)
        self.create_database(durable)
        self.start_database()
        if os.environ.get("OUTBOX_PGBOUNCER"):
            self.relay_url = PgBouncer(self).url
            print("relays connect through PgBouncer", file=sys.stderr)
        wait_until(
            "the server", lambda: self.sqs("ListQueues") is not None, retry_on=(ConnectionRefusedError, AssertionError)
        )

    def certificate(self, name: str, *flags: str) -> None:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
        self.run("openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", f"{name}.crt", *flags, user=OWNER)

    def create_database(self, durable: bool) -> None:
        if OWNER:
            shutil.chown(self.directory, OWNER)
        (self.directory / "password").write_text(PASSWORD + "\n")
        (self.directory / "password").chmod(0o644)
        flags = ["--username=app", "--pwfile=password", "--auth=scram-sha-256", "--encoding=UTF8", "--no-locale"]
        self.run("initdb", "--no-sync", *flags, "postgres", user=OWNER)
        self.certificate("ca")
        self.certificate("other", "-addext", "subjectAltName=IP:127.0.0.1")
        signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"]
        self.certificate("server", *signed, "-addext", "subjectAltName=IP:127.0.0.1")
        self.certificate("certified", *signed)
        (self.directory / "postgres/pg_hba.conf").write_text(
            "hostssl all certified 127.0.0.1/32 cert\n"
            "hostssl all encrypted 127.0.0.1/32 scram-sha-256\n"
            "host all app,reader,restricted,revoked,tenant 127.0.0.1/32 scram-sha-256\n"
            "host replication app 127.0.0.1/32 scram-sha-256\n"
            "local all app scram-sha-256\n"
        )
        with (self.directory / "postgres/postgresql.conf").open("a") as settings:
            settings.write(
                f"listen_addresses = '127.0.0.1'\nport = {self.database_port}\n"
                f"unix_socket_directories = '{self.directory}'\n"
                "ssl = on\nssl_cert_file = '../server.crt'\nssl_key_file = '../server.key'\nssl_ca_file = '../ca.crt'\n"
                f"fsync = {durable}\n"
            )

    def start_database(self) -> None:
        self.postgres = Postgres(self, ["postgres", "-D", "postgres"], OWNER)
        self.postgres.wait_for("ready to accept connections")

    def stop_database(self) -> None:
        self.postgres.stop()

    def sql(self, text: str, url: str = "") -> str:
        return self.run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", url or self.url, text=text).stdout.strip()

    def create_table(self, name: str, url: str = "") -> None:
        self.sql(self.run(BINARY, "outbox", "--print-schema", "--table", name).stdout, url)

    def sqs(self, action: str, **members: Any) -> Any:
        headers = {"Content_Type": "application/x-amz-json-1.0", "X_Amz_Target": f"AmazonSQS.{action}"}
        return json.loads(self.post("sqs", json.dumps(members), **headers) or "{}")

    def sns(self, action: str, members: dict[str, str]) -> str:
        form = urllib.parse.urlencode({"Action": action, "Version": "2010-03-31"} | members)
        return self.post("sns", form, Content_Type="application/x-www-form-urlencoded")

    def post(self, service: str, body: str, **headers: str) -> str:
        signature = {"Authorization": AUTHORIZATION.format(service), "X_Amz_Date": "20260101T000000Z"}
        return request(self.port, "POST", "/", body, **signature, **headers)

    def create_queue(self, name: str) -> str:
        attributes = {"FifoQueue": "true"} if name.endswith(".fifo") else {}
        return str(self.sqs("CreateQueue", QueueName=name, Attributes=attributes)["QueueUrl"])

    def depth(self, url: str) -> int:
        name = "ApproximateNumberOfMessages"
        return int(self.sqs("GetQueueAttributes", QueueUrl=url, AttributeNames=[name])["Attributes"][name])

    def drain(self, url: str) -> list[Any]:
        """Receives and deletes all messages."""
        messages = []
        names = {"MessageAttributeNames": ["All"], "MessageSystemAttributeNames": ["All"]}
        while self.depth(url):
            while batch := self.sqs("ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10, **names).get("Messages"):
                entries = [{"Id": str(i), "ReceiptHandle": it["ReceiptHandle"]} for i, it in enumerate(batch)]
                assert not self.sqs("DeleteMessageBatch", QueueUrl=url, Entries=entries).get("Failed")
                messages += batch
        return messages
