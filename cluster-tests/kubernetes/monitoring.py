"""Tests alerts and dashboards with a real Prometheus: monitoring.py TOOLS BINARY [HELM_FLAG...]

Three nodes and a router run as processes. One Prometheus scrapes them with the endpoints, pod labels and relabelling of
the rendered chart, and another with the prometheus.yml of docs/monitoring.md. Both evaluate the rules without their
`for`, so an alert that would be pending fires.
"""

import contextlib
import json
import re
import secrets
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import boto3
import yaml

from processes import expect, free_ports, run, running
from prometheus import Prometheus, colour

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "helm/hikyaku"
NODES = ["q-0", "q-1", "q-2"]
PODS = [*NODES, "q-router"]
PARTITIONS = 6
ACCIDENTS = ["DeadLettersExpiring", "NewDeadLetters", "VisibilityTimeoutTooShort"]
# The manual takes the name of a pod from its host, so each admin port has an address of its own.
ADMIN_HOSTS = {pod: f"127.0.0.{number}" for number, pod in enumerate(PODS, start=2)}


class Release:
    """The rendered chart, and the processes that stand for its pods."""

    def __init__(self, rendered: str, binary: str, folder: Path) -> None:
        self.binary = binary
        self.folder = folder
        # That one measures the speed of this machine.
        self.ignored_alerts = ["SlowSends"]
        objects = [it for it in yaml.safe_load_all(rendered) if it]
        self.specs = {it["kind"]: it.get("spec") for it in objects}
        files = {name: text for it in objects if it["kind"] == "ConfigMap" for name, text in it["data"].items()}
        self.dashboards = {name: json.loads(text) for name, text in files.items() if name.endswith(".json")}
        self.settings = dict(re.findall(r'^(\S+) = "?(.*?)"?$', files["hikyaku.toml"], re.MULTILINE))
        chart_port, manual_port, *ports = free_ports(2 + 3 * len(PODS))
        self.chart = Prometheus("chart", chart_port, folder, {"$namespace": "n", "$release": "q"})
        self.manual = Prometheus("manual", manual_port, folder, {"$namespace": "production", "$release": "queues"})
        self.ports = {pod: {name: ports.pop() for name in ("clients", "peers", "admin")} for pod in PODS}
        for token in ("token", "metrics-token"):
            (folder / token).write_text(secrets.token_hex(20))
        (folder / "metrics.token").symlink_to("metrics-token")
        (folder / "sealing.key").write_text(secrets.token_hex(64))
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30 -subj /CN=q"
        names = f"subjectAltName=DNS:{self.settings['cluster.tls.name']}"
        names += "".join(f",IP:{host}" for host in ADMIN_HOSTS.values())
        run(
            "openssl",
            "req",
            "-x509",
            *key.split(),
            "-addext",
            names,
            # The CLI rejects a CA's certificate as that of a server.
            "-addext",
            "basicConstraints=critical,CA:FALSE",
            "-keyout",
            folder / "key",
            "-out",
            folder / "ca.crt",
        )

    def address(self, pod: str, port: str) -> str:
        """Where a named port of a pod listens."""
        host = ADMIN_HOSTS[pod] if port == "admin" else "127.0.0.1"
        return f"{host}:{self.ports[pod][port]}"

    def cli(self, *command: str) -> Any:
        """The JSON output of a command for the first node."""
        connection = [f"--admin={self.address('q-0', 'admin')}", f"--ca-file={self.folder}/ca.crt"]
        return json.loads(run(self.binary, "-o", "json", *command, *connection, f"--token-file={self.folder}/token"))

    def client(self, service: str, tenant: str = "default") -> Any:
        """A client of the router, with a new key of this tenant."""
        key = self.cli("key", "create", tenant)
        return boto3.client(
            service,
            endpoint_url=f"http://{self.address('q-router', 'clients')}",
            region_name="us-east-1",
            aws_access_key_id=key["access_key_id"],
            aws_secret_access_key=key["secret"],
        )

    def flags(self, pod: str) -> list[str]:
        """The server flags of a pod."""
        flags = {
            "listen": self.address(pod, "clients"),
            "data-dir": self.folder / pod,
            "auth-sealing-key-file": self.folder / "sealing.key",
            "admin-listen": self.address(pod, "admin"),
            "admin-token-file": self.folder / "token",
            "admin-metrics-token-file": self.folder / "metrics-token",
            "admin-cert-file": self.folder / "ca.crt",
            "admin-key-file": self.folder / "key",
            "cluster-partitions": PARTITIONS,
            "cluster-peers": ",".join(self.address(node, "peers") for node in NODES),
            "metrics-on-client-port": self.settings.get("metrics.on_client_port", "true"),
        }
        flags |= {"cluster-peer-listen": self.address(pod, "peers")} if pod in NODES else {"roles": "router"}
        return [f"--{name}={value}" for name, value in flags.items()]

    def discover(self, pods: Iterable[str]) -> None:
        """Lists a target for each container port of these pods, as Kubernetes service discovery does."""
        targets = []
        for pod in pods:
            template = self.specs["StatefulSet" if pod in NODES else "Deployment"]["template"]
            labels = {meta_label(name): value for name, value in template["metadata"]["labels"].items()}
            for port in template["spec"]["containers"][0]["ports"]:
                own = {"namespace": "n", "pod": pod, "endpoint": port["name"]}
                targets.append({"targets": [self.address(pod, port["name"])], "labels": labels | own})
        (self.folder / "targets.new").write_text(json.dumps(targets))
        (self.folder / "targets.new").replace(self.folder / "targets.json")

    def scrape_config(self, endpoint: dict[str, Any]) -> dict[str, Any]:
        """Translates an endpoint of the PodMonitor, as the Prometheus operator does."""
        monitor = self.specs["PodMonitor"]
        kept = {meta_label(name): value for name, value in monitor["selector"]["matchLabels"].items()}
        kept["endpoint"] = endpoint["port"]
        rules = [{"source_labels": [name], "regex": value, "action": "keep"} for name, value in kept.items()]
        rules.append({"source_labels": [meta_label(monitor["jobLabel"])], "target_label": "job"})
        rules += [
            {key.replace("Label", "_label"): value for key, value in it.items()} for it in endpoint["relabelings"]
        ]
        config = {
            "job_name": endpoint["path"],
            "metrics_path": endpoint["path"],
            "scheme": endpoint["scheme"],
            "file_sd_configs": [{"files": ["targets.json"], "refresh_interval": "1s"}],
            "relabel_configs": rules,
        }
        if "authorization" in endpoint:
            tls = endpoint["tlsConfig"]
            config["authorization"] = {"credentials_file": endpoint["authorization"]["credentials"]["key"]}
            config["tls_config"] = {"ca_file": tls["ca"]["secret"]["key"], "server_name": tls["serverName"]}
        return config

    def configure_chart(self) -> list[str]:
        """Writes the files of the Prometheus that follows the chart, and returns its flags."""
        self.discover(PODS)
        endpoints = self.specs["PodMonitor"]["podMetricsEndpoints"]
        config = {"rule_files": ["rules.yaml"], "scrape_configs": [self.scrape_config(it) for it in endpoints]}
        return self.chart.configure(config, self.specs["PrometheusRule"])

    def configure_manual(self) -> list[str]:
        """Writes the files of the Prometheus that follows the manual, and returns its flags."""
        text = (ROOT / "docs/monitoring.md").read_text().split("```yaml\n")[1].split("```")[0]
        for host, pod in zip(["node-1", "node-2", "node-3", "router-1"], PODS, strict=True):
            text = text.replace(f"{host}:9326", self.address(pod, "admin"))
        return self.manual.configure(yaml.safe_load(text), yaml.safe_load((CHART / "files/alerts.yaml").read_text()))

    def expect(self, what: str, observe: Callable[[Prometheus], object], wanted: object = True) -> None:
        """Waits until `observe` returns `wanted` for each Prometheus."""
        expect(f"chart: {what}", lambda: observe(self.chart), wanted)
        expect(f"manual: {what}", lambda: observe(self.manual), wanted)

    def alerts(self, prometheus: Prometheus) -> list[str]:
        """The active alerts, with their pods."""
        pods = {host: pod for pod, host in ADMIN_HOSTS.items()}
        names = []
        for labels in prometheus.alerts():
            pod = labels.get("pod", "")
            names.append(f"{labels['alertname'].removeprefix('Hikyaku')} {pods.get(pod, pod)}".strip())
        return sorted(name for name in names if name not in self.ignored_alerts)

    def colours(self, prometheus: Prometheus) -> dict[str, str]:
        """The colour of each stat panel, by its title."""
        panels = [panel for board in self.dashboards.values() for panel in board["panels"] if panel["type"] == "stat"]
        return {panel["title"]: colour(panel, prometheus.total(panel["targets"][0]["expr"])) for panel in panels}

    def totals(self, prometheus: Prometheus, names: Iterable[str]) -> dict[str, float | None]:
        """The sum of each of these queries of `panels`."""
        panels = self.panels()
        return {name: prometheus.total(exact(panels[name])) for name in names}

    def panels(self) -> dict[str, str]:
        """Every query of the dashboards, by `DASHBOARD/TITLE`, or `DASHBOARD/LEGEND` in a panel with several."""
        queries = {}
        for file, dashboard in self.dashboards.items():
            for panel in dashboard["panels"]:
                for target in panel["targets"]:
                    name = target["legendFormat"] if len(panel["targets"]) > 1 else panel["title"]
                    queries[f"{Path(file).stem.removeprefix('hikyaku-')}/{name}"] = target["expr"]
        return queries


def meta_label(name: str) -> str:
    """The name that service discovery gives to a pod label."""
    return "__meta_kubernetes_pod_label_" + re.sub(r"\W", "_", name)


def exact(expression: str) -> str:
    """Replaces each rate, which is an estimate, by the counter under it."""
    return expression.replace("rate(", "last_over_time(")


def check_idle(release: Release) -> None:
    """A new cluster without requests."""
    release.expect("each target has an `up` of its own", lambda source: source.total("up"), 3 * len(NODES) + 2)
    release.expect("all pods are ready", lambda source: source.total("hikyaku_ready"), len(PODS))
    release.expect("no alert on a new cluster", release.alerts, [])
    panels = release.panels()
    zero = ["cluster/Errors", "cluster/Requests", "tenants/Throttled requests of all tenants"]
    release.expect("idle panels show 0", lambda source: [source.total(panels[name]) for name in zero], [0] * len(zero))
    release.expect("no stat shows a fault", lambda source: set(release.colours(source).values()), {"blue", "green"})
    unknown = replace(release.chart, variables={"$namespace": "n", "$release": "unknown"})
    expect("missing data is not green", lambda: set(release.colours(unknown).values()), {"orange", "red", "text"})


def check_dashboards(release: Release) -> None:
    """The panels show exactly what one client did through the router."""
    client = release.client("sqs")
    url = client.create_queue(QueueName="orders", Attributes={"VisibilityTimeout": "900"})["QueueUrl"]
    for delay in [0] * 7 + [900]:
        client.send_message(QueueUrl=url, MessageBody="12345", DelaySeconds=delay)
    received = [client.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"][0] for _ in range(3)]
    client.delete_message(QueueUrl=url, ReceiptHandle=received[0]["ReceiptHandle"])
    wanted = {
        "cluster/Nodes ready": 3,
        "cluster/Routers ready": 1,
        "cluster/Partitions without a leader": 0,
        "cluster/Partitions led": PARTITIONS,
        "cluster/Queues": 1,
        "cluster/Nodes and routers by version": len(PODS),
        "cluster/Requests": 13,
        "cluster/Errors": 0,
        "queues/sent": 8,
        "queues/received": 3,
        "queues/deleted": 1,
        "tenants/Stored bytes": 35,
    }
    for title, count in (("Visible messages", 4), ("Messages in flight", 2), ("Delayed messages", 1)):
        wanted |= {f"queues/{title}": count, f"tenants/{title}": count}
    release.expect("panels count everything once", lambda source: release.totals(source, wanted), wanted)
    variables = [it["query"] for board in release.dashboards.values() for it in board["templating"]["list"]]
    lists = re.findall(r"label_values\((.*), (\w+)\)", "\n".join(variables))
    release.expect(
        "every variable has values",
        lambda source: all(any(label in it["metric"] for it in source.query(series)) for series, label in lists),
    )
    panels = release.panels()
    release.expect(
        f"all {len(panels)} queries return data",
        lambda source: [name for name, it in panels.items() if not source.query(it)],
        [],
    )
    release.expect("no alert on a cluster in use", release.alerts, [])


def check_tenants(release: Release) -> None:
    """Two tenants use queues of the same name through the router, and leave them empty."""
    sent = {"acme": 3, "globex": 2}
    for tenant, count in sent.items():
        release.cli("tenant", "create", tenant)
        client = release.client("sqs", tenant)
        url = client.create_queue(QueueName="busy")["QueueUrl"]
        for _ in range(count):
            client.send_message(QueueUrl=url, MessageBody="12345")
            message = client.receive_message(QueueUrl=url, WaitTimeSeconds=20)["Messages"][0]
            client.delete_message(QueueUrl=url, ReceiptHandle=message["ReceiptHandle"])

    def traffic(source: Prometheus, panel: str) -> dict[str, float]:
        return source.by_labels(exact(release.panels()[panel]), "name", "queue")

    for panel, wanted in {
        "tenants/Messages sent per second": sent | {"default": 8},
        "tenants/Messages received per second": sent | {"default": 3},
        "tenants/Messages deleted per second": sent | {"default": 1},
        "queues/Messages sent per second": {"acme busy": 3, "globex busy": 2, "default orders": 8},
        "queues/Messages deleted per second": {"acme busy": 3, "globex busy": 2, "default orders": 1},
    }.items():
        release.expect(f"{panel}, by name", partial(traffic, panel=panel), wanted)


def check_topics(release: Release) -> None:
    """The panels count each publish and each delivery once, whichever process handled it."""
    queues = release.client("sqs")
    topics = release.client("sns")
    topic = topics.create_topic(Name="events")["TopicArn"]
    for name, attributes in (("all", {}), ("none", {"FilterPolicy": '{"kind": ["other"]}'})):
        url = queues.create_queue(QueueName=name)["QueueUrl"]
        arn = queues.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        topics.subscribe(
            TopicArn=topic, Protocol="sqs", Endpoint=arn, Attributes=attributes | {"RawMessageDelivery": "true"}
        )
    for _ in range(3):
        topics.publish(TopicArn=topic, Message="12345")
    counts = {"published": 3, "throttled": 0, "{{outcome}}": 6, "dropped": 0, "Topics: backlog": 0}
    wanted = {f"queues/{name}": count for name, count in counts.items()}
    release.expect("topic panels count once", lambda source: release.totals(source, wanted), wanted)
    delivered = 'hikyaku_queue_messages_sent_total{queue="all"}'
    release.expect("deliveries are traffic of their queue", lambda source: source.total(delivered), 3)


def check_accidents(release: Release) -> None:
    """Jobs outlast their timeout, and one becomes a dead letter: both show in metrics, alerts and advice."""
    client = release.client("sqs")
    failed = client.create_queue(QueueName="failed", Attributes={"MessageRetentionPeriod": "3600"})["QueueUrl"]
    arn = client.get_queue_attributes(QueueUrl=failed, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    policy = json.dumps({"deadLetterTargetArn": arn, "maxReceiveCount": 2})
    url = client.create_queue(QueueName="jobs", Attributes={"VisibilityTimeout": "1", "RedrivePolicy": policy})[
        "QueueUrl"
    ]

    def counts() -> list[float | None]:
        names = ("redeliveries_total", "late_deletes_total", "processing_seconds_count", "dead_lettered_total")
        return [release.chart.total(f'hikyaku_queue_{name}{{queue="jobs"}}') for name in names]

    def receive(timeout: int = 1) -> Any:
        return client.receive_message(QueueUrl=url, WaitTimeSeconds=20, VisibilityTimeout=timeout)["Messages"][0]

    client.receive_message(QueueUrl=url)
    expect("a consumed queue has counters", counts, [0, 0, 0, 0])
    for _ in range(3):
        client.send_message(QueueUrl=url, MessageBody="slow")
        first, _ = receive(), receive(timeout=900)
        client.delete_message(QueueUrl=url, ReceiptHandle=first["ReceiptHandle"])
    expect("jobs that ran twice are counted", counts, [3, 3, 3, 0])
    release.expect("their alert", release.alerts, ["VisibilityTimeoutTooShort"])

    client.send_message(QueueUrl=url, MessageBody="poison")
    receive(timeout=0)
    receive(timeout=0)
    assert "Messages" not in client.receive_message(QueueUrl=url)
    expect("a dead letter is counted", counts, [4, 3, 3, 1])
    release.expect("its alerts", release.alerts, ACCIDENTS)
    advice = [advice["Text"] for advice in release.cli("queue", "show", "jobs")["Consumption"]["Advice"]]
    assert advice[0].startswith("1 of 4 recent messages moved to its dead-letter queue failed"), advice
    assert advice[1].startswith("100 % of messages take longer than the 1 s timeout; p99 is "), advice
    assert advice[2].startswith("its dead-letter queue failed keeps messages for 60 min, less than its own 4 days"), (
        advice
    )
    # They last for longer than this test.
    release.ignored_alerts += ACCIDENTS


def check_old_messages(release: Release) -> None:
    """A dead letter and the messages of other queues each raise their own alert, once they are old."""
    rules = [rule for group in release.specs["PrometheusRule"]["groups"] for rule in group["rules"]]
    expression = next(rule["expr"] for rule in rules if rule.get("alert") == "HikyakuOldMessages")
    at_any_age = expression.replace("> 86400", "> 0")
    wanted = {"all", "failed", "orders"}
    release.expect("old messages by queue", lambda source: set(source.by_labels(at_any_age, "queue")), wanted)


def counts_leader_changes_once(release: Release) -> bool:
    """Compares the panel with the terms that each partition went through."""
    at = time.time() - 1
    samples = release.chart.query("hikyaku_raft_term[5m]", at)
    terms = {(it["metric"]["partition"], term) for it in samples for _, term in it["values"]}
    shown = release.chart.total(release.panels()["cluster/Leader changes in 5 minutes"], at)
    return shown is not None and 0 < shown <= len(terms) - PARTITIONS


def main(tools: str, binary: str, *helm_flags: str) -> None:
    """Takes a cluster from healthy to a lost quorum."""
    values = CHART / "ci/monitoring.yaml"
    rendered = run(f"{tools}/bin/helm", "template", "q", CHART, "--namespace=n", "--values", values, *helm_flags)
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        release = Release(rendered, binary, folder)
        commands = {pod: [binary, "server", *release.flags(pod)] for pod in PODS}
        commands["chart"] = [f"{tools}/bin/prometheus", *release.configure_chart()]
        commands["manual"] = [f"{tools}/bin/prometheus", *release.configure_manual()]
        processes = {
            name: stack.enter_context(running(it, folder / f"{name}.log", {})) for name, it in commands.items()
        }
        check_idle(release)
        check_dashboards(release)
        check_tenants(release)
        check_topics(release)
        check_accidents(release)
        check_old_messages(release)

        (first,) = release.chart.by_labels("topk(1, sum by (pod) (last_over_time(hikyaku_raft_leader[1m])))", "pod")
        second, last = (pod for pod in NODES if pod != first)
        processes[first].kill()
        release.expect("one node down", release.alerts, ["NoFailureTolerated", f"PodDown {first}"])
        release.discover([second, last, "q-router"])
        expect("one node vanished", lambda: release.alerts(release.chart), ["NoFailureTolerated", "NodeMissing"])
        expect("leader changes count once", lambda: counts_leader_changes_once(release))

        processes[second].kill()
        release.discover(PODS)
        outage = ["QuorumLost", f"NotReady {last}", "NotReady q-router"]
        release.expect("two nodes down", release.alerts, sorted([*outage, f"PodDown {first}", f"PodDown {second}"]))
        release.expect(
            "the outage is red",
            lambda source: [title for title, shown in release.colours(source).items() if shown == "red"],
            ["Nodes ready", "Routers ready", "Partitions without a leader"],
        )
        release.discover([last, "q-router"])
        expect("two nodes vanished", lambda: release.alerts(release.chart), sorted([*outage, "NodeMissing"]))


if __name__ == "__main__":
    main(*sys.argv[1:])
