"""Six nodes in three zones lose a zone under load, and get it back without an operator."""

import json
import secrets
import signal
import time
from pathlib import Path

from harness import Process, Workspace, http_status, wait_until
from network import Network, Site

LEADER_ZONE = "a"
PARTITIONS = 32
REPLACE_AFTER_SECONDS = 10
# Long enough for a new metadata leader to give up on the zone's nodes, and to rebuild many replicas if it were going to.
OUTAGE_SECONDS = 45
SETTLING_SECONDS = 300
ROUTER_PORT = 9324
ENDPOINT = f"http://127.0.0.1:{ROUTER_PORT}"
# Of the two nodes in each zone. The peer and admin ports follow the client port.
NODE_PORTS = (9334, 9344)
TENANTS = {"default": "000000000000", "second": "111111111111"}


class Cluster:
    """The nodes, and a router that is beside the clients in the leader zone's region. The router never fails."""

    def __init__(self, workspace: Workspace, binary: Path, round_trip_seconds: float) -> None:
        self.workspace = workspace
        self.binary = str(binary)
        network = Network(round_trip_seconds)
        network.add_site("clients", region=LEADER_ZONE, is_here=True)
        self.zones = {name: network.add_site(name, region=name) for name in "abc"}
        network.start()
        peers = ",".join(f"{site.address}:{port + 1}" for site in self.zones.values() for port in NODE_PORTS)
        server = [self.binary, "server", f"--cluster-peers={peers}", *self._create_credentials()]
        self.nodes = {
            name: [self._start_node(server, site, port) for port in NODE_PORTS] for name, site in self.zones.items()
        }
        self.router = Process(workspace, [*server, "--roles=router", f"--listen=127.0.0.1:{ROUTER_PORT}"])

    def _create_credentials(self) -> list[str]:
        """Returns the servers' flags, and gives each tenant a profile."""
        directory = self.workspace.directory
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1"
        self.workspace.run(*f"{request} -subj /CN=ca -addext keyUsage=keyCertSign -keyout ca.key -out ca.crt".split())
        names = ",".join(["DNS:zones.hikyaku", *(f"IP:{site.address}" for site in self.zones.values())])
        node = f"-subj /CN=node -addext subjectAltName={names} -addext basicConstraints=CA:FALSE"
        self.workspace.run(*f"{request} {node} -CA ca.crt -CAkey ca.key -keyout node.key -out node.crt".split())
        (directory / "sealing.key").write_text(secrets.token_hex(64))
        self.secret = secrets.token_hex(20)
        (directory / ".aws").mkdir()
        (directory / ".aws/credentials").write_text(
            "".join(
                f"[{profile}]\naws_access_key_id = AKID{tenant}\naws_secret_access_key = {self.secret}\n"
                for profile, tenant in TENANTS.items()
            )
        )
        keys = ",".join(f"{tenant}:AKID{tenant}:{self.secret}" for tenant in TENANTS.values())
        return [
            f"--auth-keys={keys}",
            "--auth-sealing-key-file=sealing.key",
            "--cluster-tls-name=zones.hikyaku",
            "--cluster-tls-ca-file=ca.crt",
            "--cluster-tls-cert-file=node.crt",
            "--cluster-tls-key-file=node.key",
        ]

    def _start_node(self, server: list[str], site: Site, port: int) -> Process:
        flags = [
            f"--listen=127.0.0.1:{port}",
            f"--cluster-peer-listen={site.address}:{port + 1}",
            f"--admin-listen=127.0.0.1:{port + 2}",
            f"--data-dir={site.name}-{port}",
            f"--cluster-zone={site.name}",
            f"--cluster-leader-zone={LEADER_ZONE}",
            f"--cluster-replace-after-ms={REPLACE_AFTER_SECONDS}s",
        ]
        return Process(self.workspace, [*site.prefix, *server, *flags])

    def show(self, *command: str):
        """The JSON output of a command in the zone that never fails."""
        admin = f"--admin=127.0.0.1:{NODE_PORTS[0] + 2}"
        done = self.workspace.run(*self.zones["c"].prefix, self.binary, *command, admin, "--output=json")
        return json.loads(done.stdout)

    def placement(self) -> list[list[str]]:
        """The zones of each group's replicas."""
        zones = {node["node"]: node["zone"] for node in self.show("node", "list")}
        groups = self.show("partition", "list")
        return [sorted(str(zones[replica["node"]]) for replica in group["replicas"]) for group in groups]

    def is_at_rest(self) -> bool:
        """Fails with the reason unless the cluster is healthy, spread over the zones and led from the leader zone."""
        assert http_status(ROUTER_PORT, "/readyz") == 200
        self.show("cluster", "status")
        assert self.placement() == [["a", "b", "c"]] * (PARTITIONS + 1), self.placement()
        preferred = {node["node"] for node in self.show("node", "list") if node["zone"] == LEADER_ZONE}
        partitions = [group for group in self.show("partition", "list") if group["partition"] is not None]
        assert {group["leader"] for group in partitions} == preferred, partitions
        return True

    def wait_until_at_rest(self, what: str) -> None:
        started = time.monotonic()
        wait_until(what, self.is_at_rest, SETTLING_SECONDS, interval=2, retry_on=(AssertionError, OSError))
        print(f"{what}: healthy and led from zone {LEADER_ZONE} after {time.monotonic() - started:.0f} s", flush=True)

    def send_latency_ms(self) -> float:
        """The median at a light load."""
        load = "--queues 8 --batch 1 --rate 50 --producers 32 --consumers 32 --warm-up 2 --seconds 8 --json"
        key = [f"--access-key-id=AKID{TENANTS['default']}", f"--secret-access-key={self.secret}"]
        done = self.workspace.run(self.binary, "bench", f"--endpoint={ENDPOINT}", *key, *load.split())
        return json.loads(done.stdout)["send"]["latency_ms"]["p50"]


def lose_zone(cluster: Cluster, zone: str, *, kills_nodes: bool) -> None:
    """Disconnects the zone first, so that the other nodes get no TCP reset."""
    cluster.zones[zone].is_connected = False
    killed = cluster.nodes[zone] if kills_nodes else []
    for node in killed:
        node.stop()
    time.sleep(OUTAGE_SECONDS)
    print(f"without zone {zone}: a send takes {cluster.send_latency_ms():.0f} ms", flush=True)
    assert cluster.placement() == [["a", "b", "c"]] * (PARTITIONS + 1), cluster.placement()
    cluster.zones[zone].is_connected = True
    for node in killed:
        node.start()
    cluster.wait_until_at_rest(f"the return of zone {zone}")


class Chaos(Process):
    """`hikyaku chaos`, with its report in a file."""

    logs_stdout = False


def run(workspace: Workspace, binary: Path, round_trip_seconds: float) -> None:
    cluster = Cluster(workspace, binary, round_trip_seconds)
    cluster.wait_until_at_rest("the bootstrap")
    print(f"with all zones: a send takes {cluster.send_latency_ms():.0f} ms", flush=True)

    flags = f"--endpoint-url={ENDPOINT} --second-profile=second --faults=external --seconds=0 --rate=200 --yes"
    chaos = Chaos(workspace, [cluster.binary, "chaos", *flags.split(), "--output=json"], AWS_PROFILE="default")
    time.sleep(15)
    lose_zone(cluster, LEADER_ZONE, kills_nodes=True)
    lose_zone(cluster, "b", kills_nodes=False)
    assert chaos.stop(signal.SIGINT) == 0, chaos.log() + chaos.stdout_path.read_text()[:10_000]

    report = json.loads(chaos.stdout_path.read_text())
    print(json.dumps({key: report[key] for key in ("verdict", "traffic", "gaps")}, indent=2))
    assert all(node.is_running() for nodes in cluster.nodes.values() for node in nodes)
