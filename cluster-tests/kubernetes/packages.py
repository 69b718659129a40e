"""Tests the image, the Debian package and the Compose file without a container engine: packages.py BINARY

Needs root, apt and socat. Servers run in network namespaces of their own, and dpkg writes to overlays. Also runs
name_service.py.
"""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

import boto3
import yaml

import name_service
from processes import expect, run, running, sqs

IMAGE = Path(__file__).resolve().parents[2] / "helm/image"
CONFIG = Path("/etc/hikyaku/hikyaku.toml")
TOKEN = Path("/etc/hikyaku/admin.token")
SECRET = Path("/etc/hikyaku/access.secret")


def get(url: str) -> str:
    """The body of a successful response."""
    with urllib.request.urlopen(url, timeout=10) as response:
        return str(response.read().decode())


def is_ready() -> bool:
    """Whether the server on the default port is ready."""
    return get("http://127.0.0.1:9324/readyz").startswith("ready")


def unpack_image(binary: str, work: Path) -> Path:
    """Builds the image, and returns the root of its file system."""
    root = work / "root"
    (root / "dev").mkdir(parents=True)
    run(IMAGE / "make", binary, "hikyaku:test", work / "image.tar")
    run("tar", "-C", work, "-xf", work / "image.tar", "layer.tar")
    run("tar", "-C", root, "-xf", work / "layer.tar")
    # Container runtimes provide the devices.
    run("mount", "--bind", "/dev", root / "dev")
    return root


def check_image(binary: str, work: Path) -> None:
    """With an https collector the image finds its CA certificates, and starts without them too."""
    root, log = unpack_image(binary, work), work / "image.log"
    with socket.create_server(("127.0.0.1", 0)) as collector:
        command = [
            "chroot",
            "--userspec=10001:10001",
            str(root),
            "/usr/bin/hikyaku",
            "dev",
            "--data-dir=/var/lib/hikyaku",
        ]
        command.append(f"--traces-endpoint=https://127.0.0.1:{collector.getsockname()[1]}")
        for has_roots in (True, False):
            if not has_roots:
                shutil.rmtree(root / "etc/ssl")
            with running(command, log, {"PATH": os.environ["PATH"]}):
                expect(f"the image starts {'with' if has_roots else 'without'} CA certificates", is_ready)
                assert ("no CA certificates" in log.read_text()) != has_roots


def check_test_server(binary: str, work: Path) -> None:
    """The Compose service of docs/test-server.md keeps its messages, and its console requires the printed token."""
    page = (IMAGE.parents[1] / "docs/test-server.md").read_text()
    service = yaml.safe_load(page.split("```yaml\n")[1].split("```")[0])["services"]["sqs"]
    root, log = unpack_image(binary, work), work / "test-server.log"
    (root / "etc/hikyaku").mkdir()
    (root / service["volumes"][0].split(":")[1].lstrip("/")).write_text("[orders]")
    hikyaku = ["chroot", "--userspec=10001:10001", str(root), "/usr/bin/hikyaku"]
    # Container runtimes set HOME.
    health_check = ["env", "-i", "HOME=/", f"PATH={os.environ['PATH']}", *hikyaku, *service["healthcheck"]["test"][2:]]
    # Published ports do not arrive on 127.0.0.1.
    endpoint, admin = (f"http://127.0.0.2:{port.split(':')[2]}" for port in service["ports"])
    tokens = set()
    for bodies in (["first"], ["first", "second"]):
        with running([*hikyaku, *service["command"].split()], log, {"PATH": os.environ["PATH"]}):
            expect("the test server is healthy", lambda: "orders" in run(*health_check))
            sqs(endpoint).send_message(QueueUrl="orders", MessageBody=bodies[-1])
            assert "<html" in get(f"{admin}/console/")
            peek = [binary, "peek", "orders", "-o", "json", "--admin", admin]
            assert b"token" in subprocess.run(peek, capture_output=True, check=False).stderr
            token = log.read_text().split("\nadmin token ")[1].split()[0]
            tokens.add(token)
            (work / "token").write_text(token)
            messages = json.loads(run(*peek, "--token-file", work / "token"))
            assert [message["Body"] for message in messages] == bodies
    assert len(tokens) == 1


def old_package(work: Path) -> Path:
    """A package with the conffile of releases before 0.3.0."""
    files = {
        "DEBIAN/control": "Package: hikyaku\nVersion: 0.2.0\nArchitecture: all\nMaintainer: none\nDescription: old\n",
        "DEBIAN/conffiles": f"{CONFIG}\n",
        "etc/hikyaku/hikyaku.toml": (Path(__file__).parent / "golden/hikyaku-0.2.0.toml").read_text(),
    }
    for name, text in files.items():
        (work / "old" / name).parent.mkdir(parents=True, exist_ok=True)
        (work / "old" / name).write_text(text)
    run("dpkg-deb", "--build", work / "old", work / "old.deb")
    return work / "old.deb"


def check_generated_key() -> None:
    """The installed server accepts and delivers a message, signed with the key that the package generated."""
    expect("the packaged server is ready", is_ready)
    client = boto3.client(
        "sqs",
        endpoint_url="http://127.0.0.1:9324",
        region_name="us-east-1",
        aws_access_key_id="AKIDHIKYAKU",
        aws_secret_access_key=SECRET.read_text().strip(),
    )
    url = client.create_queue(QueueName="orders")["QueueUrl"]
    client.send_message(QueueUrl=url, MessageBody="order 1")
    assert client.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"][0]["Body"] == "order 1"
    print("ok    the package serves a message with its generated key")


def check_debian(binary: str, work: Path) -> None:
    """An installed package serves messages. An upgrade opens the admin port, and keeps what an operator has edited."""
    for folder in ("/etc", "/usr", "/var/lib", "/var/log"):
        upper, scratch = (tempfile.mkdtemp(dir=work) for _ in range(2))
        Path(upper).chmod(0o755)
        run("mount", "-t", "overlay", "-o", f"lowerdir={folder},upperdir={upper},workdir={scratch}", "overlay", folder)
    # Hides the machine's systemd from the maintainer scripts.
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    old, new = old_package(work), work / "new.deb"
    run("strip", "-o", work / "stripped", binary)
    run("env", "DPKG_DEB_COMPRESSOR_TYPE=none", IMAGE / "package", work / "stripped", "0.3.0", new)

    run("dpkg", "--install", new)
    default, token = CONFIG.read_text(), TOKEN.read_text()
    assert run("stat", "--format=%U:%G %a", TOKEN) == "root:hikyaku 640\n"
    run("dpkg", "--install", new)
    assert TOKEN.read_text() == token
    run("install", "-d", "--owner=hikyaku", "/var/lib/hikyaku")
    user = ["setpriv", "--reuid=hikyaku", "--regid=hikyaku", "--clear-groups"]
    with running([*user, "/usr/bin/hikyaku", "server", "--config", CONFIG], work / "debian.log"):
        status = [binary, "cluster", "status", "--admin=127.0.0.1:9326"]
        expect(
            "the package opens an admin port", lambda: bool(run("env", f"HIKYAKU_ADMIN_TOKEN_FILE={TOKEN}", *status))
        )
        assert b"token" in subprocess.run(status, capture_output=True, check=False).stderr
        check_generated_key()

    for edit in ("", "# edited\n"):
        run("dpkg", "--purge", "hikyaku")
        assert not CONFIG.parent.exists()
        run("dpkg", "--install", old)
        before = CONFIG.read_text() + edit
        CONFIG.write_text(before)
        assert ("opens no admin port" in run("dpkg", "--install", new)) == bool(edit)
        assert CONFIG.read_text() == (before if edit else default)
        assert TOKEN.read_text() != token
    print("ok    an upgrade replaces only an unedited configuration")


def check_compose(binary: str, work: Path) -> None:
    """The commands form a cluster that survives a restart of the router. This process's namespace is the shared one."""
    services = yaml.safe_load((IMAGE / "compose.yaml").read_text())["services"]
    # A container that owns its namespace gets a new one at each restart, so no server may own it.
    owner = services.pop("network")
    assert {it["network_mode"] for it in services.values()} == {"service:network"}
    # Nor may the owner exit with socat. This one fails, and ends the loop on its second start.
    failing = 'socat() { echo "$1"; [ -z "$again" ] || exit 0; again=1; return 1; }; sleep() { :; }; '
    shell, flag, script, name = owner["entrypoint"]
    assert run(shell, flag, failing + script.replace("$$", "$"), name, "started").split() == ["started"] * 2
    # Published ports do not arrive on 127.0.0.1.
    published = {it.split(":")[1]: f"127.0.0.2:{it.split(':')[2]}" for it in owner["ports"]}
    with contextlib.ExitStack() as stack:

        def start(name: str) -> subprocess.Popen[bytes]:
            command = [binary, *services[name]["command"].split(), f"--data-dir={work / name}"]
            return stack.enter_context(running(command, work / f"{name}.log", services[name]["environment"]))

        stack.enter_context(running(["socat", *owner["command"].split()], work / "network.log"))
        processes = {name: start(name) for name in services}
        expect("the Compose services form a cluster", is_ready)
        client = sqs(f"http://{published['9324']}")
        url = client.create_queue(QueueName="orders")["QueueUrl"]
        client.send_message(QueueUrl=url, MessageBody="kept")
        processes["router"].kill()
        processes["router"].wait()
        start("router")
        expect("the router restarts", is_ready)
        assert client.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"][0]["Body"] == "kept"
        expect(
            "the admin port is published", lambda: bool(run(binary, "cluster", "status", "--admin", published["9326"]))
        )
        assert "<html" in get(f"http://{published['9326']}/console/")


def main(binary: str, check: str = "", work: str = "") -> None:
    """Runs each check in a child with new namespaces, on a temporary file system."""
    checks = {"image": check_image, "test-server": check_test_server, "debian": check_debian, "compose": check_compose}
    if check:
        run("ip", "link", "set", "lo", "up")
        run("mount", "-t", "tmpfs", "tmpfs", work)
        checks[check](binary, Path(work))
        return
    for name in checks:
        with tempfile.TemporaryDirectory() as folder:
            subprocess.run(["unshare", "--mount", "--net", sys.executable, __file__, binary, name, folder], check=True)
    name_service.main(binary)


if __name__ == "__main__":
    main(*sys.argv[1:])
