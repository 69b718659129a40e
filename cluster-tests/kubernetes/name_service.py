"""Tests the static binary on hosts with other name service settings: name_service.py BINARY

Needs root and apt. The checks run in namespaces of their own, with Debian's modules and a name server on loopback.
"""

import http.server
import socketserver
import struct
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from typing import ClassVar

from processes import aws_client, expect, run, running

MODULES = ("libnss-myhostname", "libnss-systemd")
SETTINGS = {
    "modules last": "hosts: files dns myhostname\npasswd: files systemd\n",
    "modules first": "hosts: myhostname files dns\npasswd: systemd files\n",
    "only modules": "hosts: myhostname\npasswd: systemd\n",
    "a syntax error": "hosts: myhostname [NOTFOUND\npasswd: systemd [\n",
    "no settings": "",
}
# Only `myhostname` resolves the first, only /etc/hosts the second, and only the name server the third.
MODULE_NAME, FILE_NAME, DNS_NAME = "app.localhost", "file.example", "dns.example"
WEBHOOK_PORT = 3000
ENDPOINT = "http://127.0.0.1:9324"
UNLISTED_USER = 54321


class NameServer(socketserver.DatagramRequestHandler):
    """A DNS server."""

    def handle(self) -> None:
        """Answers that DNS_NAME is 127.0.0.1, and that no other name exists."""
        query = self.rfile.read()
        question = query[12 : query.index(b"\0", 12) + 5]
        name = b"".join(bytes([len(label)]) + label for label in DNS_NAME.encode().split(b".")) + b"\0"
        has_answer = question == name + struct.pack("!HH", 1, 1)
        flags = 0x8180 if question.startswith(name) else 0x8183
        answer = name + struct.pack("!HHIH4B", 1, 1, 0, 4, 127, 0, 0, 1) if has_answer else b""
        self.wfile.write(query[:2] + struct.pack("!5H", flags, 1, has_answer, 0, 0) + question + answer)


class Webhook(http.server.BaseHTTPRequestHandler):
    """A subscriber."""

    hosts: ClassVar[set[str]] = set()

    def do_POST(self) -> None:
        """Records the host that the request names."""
        self.rfile.read(int(self.headers["Content-Length"]))
        self.hosts.add(self.headers["Host"].split(":")[0])
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Logs nothing."""


def check_server(binary: str, environment: dict[str, str], title: str) -> None:
    """A tenant's subscriptions make the server resolve each name."""
    Webhook.hosts.clear()
    command = [binary, "dev", "--ephemeral", "--topics-allowed-networks=127.0.0.0/8"]
    with running(command, Path("server.log"), environment) as server:
        expect(f"{title}: the server starts", lambda: "serving" in Path("server.log").read_text())
        sns = aws_client("sns", ENDPOINT)
        topic = sns.create_topic(Name="orders")["TopicArn"]
        for name in (MODULE_NAME, FILE_NAME, DNS_NAME):
            sns.subscribe(TopicArn=topic, Protocol="http", Endpoint=f"http://{name}:{WEBHOOK_PORT}/hook")
        expect(f"{title}: it resolves names", lambda: server.poll() or Webhook.hosts, {FILE_NAME, DNS_NAME})
        assert ".so" not in Path(f"/proc/{server.pid}/maps").read_text()


def check_commands(binary: str, environment: dict[str, str], title: str) -> None:
    """Without HOME, a command looks up its user."""
    for arguments, variables, error in (
        (["context", "list"], {}, b"without a home directory"),
        (["doctor", f"--admin={MODULE_NAME}:9326"], {"HOME": "/nonexistent"}, b"cannot resolve"),
    ):
        command = [binary, *arguments]
        done = subprocess.run(
            command, env=variables | environment, user=UNLISTED_USER, capture_output=True, check=False
        )
        assert done.returncode > 0 and error in done.stdout + done.stderr, f"{title}: {done}"
    print(f"ok    {title}: commands report an unknown user and an unknown host")


def check_in_namespaces(binary: str) -> None:
    """Replaces the files that the C library reads, in this mount namespace only."""
    run("ip", "link", "set", "lo", "up")
    files = {"hosts": f"127.0.0.1 {FILE_NAME}\n", "resolv.conf": "nameserver 127.0.0.1\n", "nsswitch.conf": ""}
    for name, text in files.items():
        Path(name).write_text(text)
        run("mount", "--bind", name, f"/etc/{name}")
    name_server = socketserver.UDPServer(("127.0.0.1", 53), NameServer)
    webhook = http.server.ThreadingHTTPServer(("127.0.0.1", WEBHOOK_PORT), Webhook)
    for server in (name_server, webhook):
        threading.Thread(target=server.serve_forever, daemon=True).start()
    libraries = {str(module.parent) for module in Path.cwd().glob("modules/**/libnss_*.so.2")}
    environment = {"LD_LIBRARY_PATH": ":".join(libraries), "TMPDIR": str(Path.cwd())}
    for title, settings in SETTINGS.items():
        Path("nsswitch.conf").write_text(settings)
        check_server(binary, environment, title)
        check_commands(binary, environment, title)


def main(binary: str) -> None:
    """Unpacks the modules, because installing them would change this machine's settings."""
    assert "NEEDED" not in run("readelf", "--dynamic", binary), f"{binary} is not static: see .cargo/rustc-wrapper"
    script = Path(__file__).resolve()
    with tempfile.TemporaryDirectory() as work:
        # The unlisted user runs the binary from here.
        Path(work).chmod(0o755)
        run("install", binary, f"{work}/hikyaku")
        download = f"apt-get download {' '.join(MODULES)}"
        subprocess.run(["sh", "-c", f"{download} || (apt-get update && {download})"], cwd=work, check=True)
        for package in Path(work).glob("*.deb"):
            run("dpkg-deb", "--extract", package, f"{work}/modules")
        subprocess.run(["unshare", "--mount", "--net", sys.executable, script, "--in-namespaces"], cwd=work, check=True)


if __name__ == "__main__":
    if sys.argv[1] == "--in-namespaces":
        check_in_namespaces(str(Path.cwd() / "hikyaku"))
    else:
        main(sys.argv[1])
