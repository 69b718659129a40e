"""Checks the chart without a cluster: check.py TOOLS [BINARY] [--write]

TOOLS is the folder that `tools` filled. `--write` renews what is derived: the values' table in the chart's README, the
names of settings in its schema and the golden renders. Without BINARY, it lints the scripts beside it, and checks only
the golden renders, the table and the runbooks.
"""

import argparse
import difflib
import functools
import json
import operator
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import kubernetes_validate
import yaml

import exported

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
CHART = ROOT / "helm/hikyaku"
# It reads its files again for each object otherwise, which takes most of the time.
kubernetes_validate.utils.schema_contents = functools.cache(kubernetes_validate.utils.schema_contents)
kubernetes_validate.utils.all_versions = functools.cache(kubernetes_validate.utils.all_versions)
VERSIONS = [f"1.{minor}" for minor in range(27, 38)]
CUSTOM = ("cert-manager.io", "gateway.networking.k8s.io", "monitoring.coreos.com")
# Renders that change only on purpose. No secret is made in them.
GOLDEN = ("existing-secrets",)
# The same for one template of a render: the value set, and the template.
GOLDEN_TEMPLATES = {"backup-s3": "backup.yaml", "restore": "backup.yaml"}

# Values that must be refused, with a part of the reason that is given.
REFUSED = {
    "nodes.replicass=3": "replicass",
    "nodes.replicas=4": "an even number of nodes",
    "nodes.replicas=0": "nodes",
    "nodes.storage.whenDeleted=Keep": "whenDeleted",
    "nodes.storage.size=20GB": "size",
    r"config.limits\.tenant_queus=3": "tenant_queus",
    r"config.limits\.stop_timeout_ms=60s": "without a unit",
    "service.port=93240": "port",
    "service.type=Nodeport": "type",
    "image.tag=0.2.0": "needs Hikyaku 0.3.0 or later",
    "queues.a/b.DelaySeconds=1": "a/b",
    "topics.a/b.DisplayName=a": "a/b",
    "topics.a.subscriptions.b/c.RawMessageDelivery=true": "b/c",
    "buses.a.rules.b/c.State=ENABLED": "b/c",
    "schedules.a.Target=b": "ScheduleExpression",
    "image.digest=latest": "digest",
    "ingress.enabled=true": "ingress.host",
    "admin.ingress.enabled=true": "admin.ingress.host",
    "admin.ingress.enabled=true,admin.ingress.host=a": "networkPolicy.admin",
    "admin.ingress.enabled=true,admin.ingress.host=a,admin.service.enabled=false": "admin.service.enabled",
    "tls.clients.enabled=yes": "enabled",
    "tls.clients.issuerRef.name=company": "needs tls.certManager.enabled",
    "fullnameOverride=Queues": "fullnameOverride",
    "traces.endpoint=collector:4317": "endpoint",
    "backup.enabled=true,backup.volumeClaim=b": "queues-sealing-key -o 'jsonpath={.data.sealing\\.key}' | base64 -d",
    "backup.sealingKeyChecksum=exported": "sealingKeyChecksum",
    "backup.restore.enabled=true": "one location",
    "backup.enabled=true,backup.volumeClaim=b,backup.s3.url=s3://b": "one location",
    "backup.s3.url=https://b.example.com": "url",
    "backup.keep=0": "keep",
    "encryption.transit.address=vault:8200": "address",
    "encryption.transit.address=https://vault": "needs a token",
    "webIdentity.trustCluster=true,image.tag=0.12.0": "needs Hikyaku 0.13.0 or later",
    "webIdentity.issuers.a.tenant=b": "needs a url",
    "webIdentity.roles.a.b.send=c": "needs an issuer",
    "webIdentity.roles.a.b.issuer=c": "needs exactly one of",
    "webIdentity.trustCluster=true,webIdentity.roles.a.b.send=c": "needs serviceAccounts or subjects",
    "webIdentity.roles.a.b.serviceAccounts={orders}": "serviceAccounts",
    "webIdentity.roles.a.b.send={c,d:e}": "send",
    "webIdentity.roles.a.b.issuer=c,webIdentity.roles.a.b.subjects={d},webIdentity.roles.a.b.send={e},"
    "image.tag=0.15.0": "needs Hikyaku 0.16.0 or later",
    "enabled=false": "condition: hikyaku.enabled",
    r"commonLabels.app\.kubernetes\.io/name=shop": "selects pods",
    "service.loadBalancerSourceRanges={10.0.0.0/8}": "needs service.type",
    "service.type=LoadBalancer,service.loadBalancerSourceRanges={10.0.0.1}": "loadBalancerSourceRanges",
}


class BrokenError(Exception):
    """What does not hold."""


class Check:
    """The tools, and what they render."""

    def __init__(self, tools: Path, *, write: bool) -> None:
        """Renders all value sets with both majors of Helm."""
        self.tools = tools
        self.write = write
        self.sets = sorted((CHART / "ci").glob("*.yaml"))
        with ThreadPoolExecutor() as pool:
            self.renders = dict(zip((path.stem for path in self.sets), pool.map(self.render, self.sets), strict=True))

    def tool(self, name: str, *arguments: str | Path, text: str = "") -> subprocess.CompletedProcess[str]:
        """Runs one of the tools."""
        command = [str(self.tools / "bin" / name), *map(str, arguments)]
        return subprocess.run(command, input=text, capture_output=True, text=True, check=False)

    def passing(self, name: str, *arguments: str | Path, text: str = "") -> str:
        """Runs one that has to succeed, and gives what it prints."""
        done = self.tool(name, *arguments, text=text)
        if done.returncode:
            message = f"{name} {' '.join(map(str, arguments))}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
            raise BrokenError(message)
        return done.stdout

    def render(self, values: Path) -> str:
        """Renders with both, and gives what the newer one says."""
        flags = ("template", "queues", CHART, "--namespace", "letters", "--values", values)
        self.passing("helm3", *flags)
        return self.passing("helm4", *flags)

    def objects(self) -> Iterator[tuple[str, dict[str, Any]]]:
        """All objects of all renders."""
        for name, text in self.renders.items():
            for thing in yaml.load_all(text, yaml.CSafeLoader):
                if thing:
                    yield name, thing

    def lint(self) -> str:
        """Both majors of Helm find nothing to say about the chart."""
        for helm in ("helm3", "helm4"):
            self.passing(helm, "lint", "--strict", CHART)
        return f"{len(self.sets)} value sets rendered"

    def scripts(self) -> str:
        """The programs beside this one are typed and tidy."""
        for command in (["ruff", "check"], ["ruff", "format", "--check"], ["mypy"]):
            program = [str(self.tools / "python/bin" / command[0]), *command[1:], "."]
            done = subprocess.run(program, cwd=HERE, capture_output=True, text=True, check=False)
            if done.returncode:
                raise BrokenError(done.stdout + done.stderr)
        return "scripts typed and tidy"

    def runbooks(self) -> str:
        """A trial executes each command of the runbooks that changes the cluster."""
        program = [sys.executable, str(HERE / "runbooks/manual.py")]
        done = subprocess.run(program, capture_output=True, text=True, check=False)
        if done.returncode:
            raise BrokenError(done.stderr)
        return done.stdout.strip()

    def platforms(self) -> str:
        """The chart fits parent charts, OpenShift, any name, and the values of platform teams."""
        program = [sys.executable, str(HERE / "platforms.py"), str(self.tools)]
        done = subprocess.run(program, capture_output=True, text=True, check=False)
        if done.returncode:
            raise BrokenError(done.stderr)
        return done.stdout.strip()

    def rotation(self) -> str:
        """Pods mount the controller's Secret only if its image and its Role let it fill that Secret."""
        digest = f"image.digest=sha256:{'0' * 64}"
        rotating = ["image.tag=0.100.0", digest, "rbac.create=false,rbac.allowsRotation=true"]
        for values in (*rotating, "image.tag=0.10", f"{digest},image.tag=v0.9.2", "rbac.create=false"):
            rendered = self.passing("helm4", "template", "queues", CHART, "--set", values)
            if ("queues-peers-active" in rendered) != (values in rotating):
                message = f"the wrong peer Secret is mounted with {values}"
                raise BrokenError(message)
        return "certificates rotate only where the controller can do so"

    def hooks(self) -> str:
        """A check runs only if it has something to protect, and if the image has its command."""
        old = "nodes.checkUpgrade=true"
        own = f"{old},tls.peersSecret=peers"
        for values, wanted in {
            own: {"upgrade", "peers"},
            f"{own},image.tag=0.15.0": set(),
            f"{own},rbac.create=false": {"upgrade"},
            f"{old},image.tag=0.100.0": {"upgrade"},
            f"{old},nodes.replicas=1": set(),
            f"{old},nodes.updateStrategy=OnDelete": set(),
            "nodes.replicas=3": set(),
            "nodes.checkUpgrade=false": set(),
        }.items():
            rendered = self.passing("helm4", "template", "queues", CHART, "--set", values)
            if set(re.findall(r"templates/check-(\w+)\.yaml", rendered)) != wanted:
                message = f"the checks with {values} are not {wanted}"
                raise BrokenError(message)
        return "hooks check upgrades and peer certificates"

    def refused(self) -> str:
        """What makes no sense is refused, and the reason is given."""
        for value, reason in REFUSED.items():
            for helm in ("helm3", "helm4"):
                done = self.tool(helm, "template", "queues", CHART, "--set", value)
                if done.returncode == 0 or reason not in done.stderr:
                    message = f"{helm} --set {value} should be refused for {reason!r}: {done.stderr}"
                    raise BrokenError(message)
        return f"{len(REFUSED)} bad values refused"

    def schemas(self) -> str:
        """Every object is what each version of Kubernetes knows, without a field too many."""
        seen = set()
        for name, thing in self.objects():
            text = json.dumps(thing, sort_keys=True)
            if thing["apiVersion"].split("/")[0] in CUSTOM or text in seen:
                continue
            seen.add(text)
            for version in VERSIONS:
                try:
                    kubernetes_validate.validate(thing, version, strict=True)
                except kubernetes_validate.ValidationError as error:
                    message = f"{name}: {thing['kind']} under {version}: {error.message}"
                    raise BrokenError(message) from error
        return f"{len(seen)} objects valid in Kubernetes {VERSIONS[0]} to {VERSIONS[-1]}"

    def custom(self) -> str:
        """Objects of operators are what these know."""
        things = [thing for _, thing in self.objects() if thing["apiVersion"].split("/")[0] in CUSTOM]
        program = self.tools / "node" / "crds.mjs"
        command = ["node", str(program)]
        done = subprocess.run(command, input=json.dumps(things), capture_output=True, text=True, check=False)
        if done.returncode or int(done.stdout) != len(things):
            raise BrokenError(done.stderr)
        return f"{len(things)} custom resources valid"

    def policies(self) -> str:
        """A policy scan finds nothing once the image is named by its digest, and little before."""
        found = []
        for name, most in (("default", 3), ("existing-secrets", 0)):
            path = self.tools / f"{name}.yaml"
            path.write_text(self.renders[name])
            command = [str(self.tools / "python/bin/checkov"), "--framework", "kubernetes", "--compact", "--quiet"]
            command += ["--output", "json", "--file", str(path)]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            failed = json.loads(done.stdout).get("results", {}).get("failed_checks", [])
            names = sorted({f"{it['check_id']} {it['check_name']} ({it['resource']})" for it in failed})
            if len({it["check_id"] for it in failed}) > most:
                raise BrokenError("\n".join([f"policy scan of {name}:", *names]))
            found.append(len({it["check_id"] for it in failed}))
        return f"policy scan: {found[0]} failed by default, {found[1]} with a digest"

    def golden(self) -> str:
        """What a render without secrets of its own says is always the same."""
        for name in GOLDEN:
            rendered = self.renders[name]
            if rendered != self.render(CHART / "ci" / f"{name}.yaml"):
                message = f"two renders of {name} differ"
                raise BrokenError(message)
            self.derived(HERE / "golden" / f"{name}.yaml", rendered)
        for name, template in GOLDEN_TEMPLATES.items():
            parts = [it for it in self.renders[name].split("---\n") if f"templates/{template}\n" in it]
            self.derived(HERE / "golden" / f"{name}.yaml", "---\n".join(parts))
        return "golden renders equal"

    def backups(self) -> str:
        """The alert's limit exists only while backups are enabled, and no Job creates queues before a restore."""
        rules = [(name, it["spec"]["groups"]) for name, it in self.objects() if it["kind"] == "PrometheusRule"]
        limits = [(name, it) for name, groups in rules for group in groups for it in group["rules"] if "record" in it]
        labels = {"namespace": "letters", "release": "queues"}
        wanted = {"record": "hikyaku:backup_max_age_seconds", "expr": "vector(1209600)", "labels": labels}
        cron_job = {**labels, "cronjob": "queues-verify"}
        verification = {"record": "hikyaku:backup_verification", "expr": "vector(1)", "labels": cron_job}
        installed = {"record": "hikyaku:installed", "expr": "vector(1)", "labels": labels}
        backup_limits = [(name, rule) for name, rule in limits if rule != installed]
        if backup_limits != [("backup-s3", wanted), ("backup-s3", verification)] or limits == backup_limits:
            message = f"the recorded limits are {limits}"
            raise BrokenError(message)
        if "templates/queues.yaml" in self.renders["restore"]:
            message = "queues are applied during a restore"
            raise BrokenError(message)
        return "backup age limit recorded, no queues applied during a restore"

    def transit(self, binary: Path) -> str:
        """Nodes and routers get Transit's settings, files and port. By default, older images find no unknown key."""
        objects = [it for name, it in self.objects() if name == "transit"]
        named = {(it["kind"], it["metadata"]["name"]): it for it in objects}
        settings = dict(
            re.findall(r"^encryption\.(\S+) = (.*)$", named["ConfigMap", "queues"]["data"]["hikyaku.toml"], re.M)
        )
        files = {Path(json.loads(value)).name for key, value in settings.items() if key.endswith("_file")}
        holds = {
            "the settings": len(settings) == sum(it.startswith("encryption.") for it in exported.settings(binary)),
            "the port": {"ports": [{"port": 8200}]} in named["NetworkPolicy", "queues"]["spec"]["egress"],
            "the defaults": "encryption." not in self.renders["default"],
        }
        for workload in (("StatefulSet", "queues"), ("Deployment", "queues-router")):
            sources = named[workload]["spec"]["template"]["spec"]["volumes"][0]["projected"]["sources"]
            mounted = {item["path"] for it in sources if "secret" in it for item in it["secret"]["items"]}
            holds[f"the files of {workload[1]}"] = files <= mounted
        if wrong := [what for what, is_right in holds.items() if not is_right]:
            message = f"wrong with Transit: {wrong}"
            raise BrokenError(message)
        return "Transit configured"

    def web_identity(self) -> str:
        """Issuers and roles reach the controller without restarting a pod, except during a restore."""
        named = {(name, item["kind"]): item for name, item in self.objects() if item["metadata"]["name"] == "queues"}
        declaring, restoring, default = (named[name, "StatefulSet"] for name in ("web-identity", "restore", "default"))
        annotation = "hikyaku/web-identity"
        declared = json.loads(declaring["metadata"]["annotations"][annotation])
        self.derived(HERE / "golden/web-identity.json", json.dumps(declared, indent=2) + "\n")
        holds = {
            "the pods": declaring["spec"] == default["spec"],
            "the port": {"ports": [{"port": 8444}]} in named["web-identity", "NetworkPolicy"]["spec"]["egress"],
            "a restore": json.loads(restoring["metadata"]["annotations"][annotation]) == {"paused": True},
        }
        if wrong := [what for what, is_right in holds.items() if not is_right]:
            message = f"wrong with web identity: {wrong}"
            raise BrokenError(message)
        return "issuers and roles declared"

    def secrets(self) -> str:
        """No render has secret values, and of the operator's Secrets a Role can only read the peer certificate."""
        rotation = [(["peers"], ["get"]), (["queues-peers-active"], ["get", "patch"])]
        for name, thing in self.objects():
            if thing["kind"] == "Secret" and thing.keys() & {"data", "stringData"}:
                message = f"{name}: the manifest has the values of {thing['metadata']['name']}"
                raise BrokenError(message)
            for rule in thing["rules"] if thing["kind"] == "Role" else []:
                if (rule.get("resourceNames"), rule["verbs"]) in rotation:
                    continue
                if "secrets" in rule["resources"] and (name == "existing-secrets" or not rule.get("resourceNames")):
                    message = f"{name}: too much access: {rule}"
                    raise BrokenError(message)
        return "no secret values in manifests"

    def config(self) -> str:
        """Values that templates treat as empty override the chart's defaults too."""
        wanted = {"limits.stop_delay_ms": 0, "admin.metrics_token_file": "", "metrics.on_client_port": False}
        for helm in ("helm3", "helm4"):
            flags = ("--show-only", "templates/configmap.yaml", "--set-json", f"config={json.dumps(wanted)}")
            rendered = yaml.safe_load(self.passing(helm, "template", "queues", CHART, *flags))
            lines = rendered["data"]["hikyaku.toml"].splitlines()
            for key, value in wanted.items():
                if f"{key} = {json.dumps(value)}" not in lines:
                    message = f"{helm}: {key} is not {value!r}"
                    raise BrokenError(message)
        return "empty config values kept"

    def network(self) -> str:
        """No port is limited to IPv4, and Prometheus does not scrape a port without metrics."""
        if re.search(r"0\.0\.0\.0:", self.renders["default"]):
            message = "a port listens on IPv4 only"
            raise BrokenError(message)
        monitor = next(it for name, it in self.objects() if (name, it["kind"]) == ("network", "PodMonitor"))
        ports = [it["port"] for it in monitor["spec"]["podMetricsEndpoints"] if it["path"] == "/metrics"]
        if ports != ["admin"]:
            message = f"with metrics.on_client_port off, /metrics is scraped at {ports}"
            raise BrokenError(message)
        return "dual-stack listeners, private metrics"

    def alerts(self) -> str:
        """Every alert is one for Prometheus, fires when it must, and has a page that says what to do."""
        rules = CHART / "files/alerts.yaml"
        self.passing("promtool", "check", "rules", rules)
        self.passing("promtool", "test", "rules", HERE / "alerts.yaml")
        names = {rule["alert"] for group in yaml.safe_load(rules.read_text())["groups"] for rule in group["rules"]}
        tests = yaml.safe_load((HERE / "alerts.yaml").read_text())["tests"]
        tested = {it["alertname"] for test in tests for it in test["alert_rule_test"] if it["exp_alerts"]}
        told = set(re.findall(r"^## (Hikyaku\w+)$", (ROOT / "docs/alerts.md").read_text(), re.MULTILINE))
        for what, there in (("test in which it fires", tested), ("section in docs/alerts.md", told)):
            if names != there:
                message = f"alerts and those with a {what} differ: {sorted(names ^ there)}"
                raise BrokenError(message)
        return f"{len(names)} alerts fire and have a page"

    def metrics(self, binary: Path) -> str:
        """Every metric that an alert or a dashboard names is one that a server has."""
        files = [CHART / "files/alerts.yaml", *(CHART / "files/dashboards").glob("*.json")]
        named = {name for path in files for name in re.findall(r"\bhikyaku_[a-z_]+", path.read_text())}
        missing = named - exported.metrics(binary)
        if missing:
            message = f"no server has {sorted(missing)}"
            raise BrokenError(message)
        return f"{len(named)} metrics of alerts and dashboards exported"

    def settings(self, binary: Path) -> str:
        """The schema knows the server's settings, all of them and no others."""
        path = CHART / "values.schema.json"
        schema = json.loads(path.read_text())
        names = exported.settings(binary)
        schema["properties"]["config"]["propertyNames"]["enum"] = names
        self.derived(path, json.dumps(schema, indent=2) + "\n")
        return f"{len(names)} settings in the schema"

    def table(self) -> str:
        """The chart's README tells every value."""
        path = CHART / "README.md"
        rows = list(value_rows((CHART / "values.yaml").read_text()))
        values = yaml.safe_load((CHART / "values.yaml").read_text())
        for name in (row.split("`")[1] for row in rows):
            try:
                functools.reduce(operator.getitem, name.split("."), values)
            except (KeyError, TypeError) as error:
                message = f"the table names {name}, which is not a value"
                raise BrokenError(message) from error
        table = "\n".join(["| value | default | |", "|---|---|---|", *rows])
        before, _, rest = path.read_text().partition("<!-- values -->\n")
        after = rest.partition("<!-- end of values -->")[2]
        self.derived(path, f"{before}<!-- values -->\n{table}\n<!-- end of values -->{after}")
        return f"{len(rows)} values in the README"

    def derived(self, path: Path, wanted: str) -> None:
        """A file has what it is to have, or gets it."""
        there = path.read_text() if path.exists() else ""
        if self.write:
            path.parent.mkdir(exist_ok=True)
            path.write_text(wanted)
        elif there != wanted:
            lines = difflib.unified_diff(there.splitlines(), wanted.splitlines(), lineterm="", n=1)
            message = f"{path.relative_to(ROOT)} is not what it would be; if that is wanted, use --write\n"
            raise BrokenError(message + "\n".join(list(lines)[:40]))


def value_rows(text: str) -> Iterator[str]:
    """One row for each value: its path, its default and the comment above it."""
    path: list[str] = []
    comment: list[str] = []
    for line in text.splitlines():
        key = re.match(r"( *)(\w+):(?: (.*))?$", line)
        if line.strip().startswith("#"):
            comment.append(line.strip("# "))
        elif not key:
            comment = []
        else:
            depth = len(key[1]) // 2
            path[depth:] = [key[2]]
            if key[3] is not None or comment:
                default = f"`{key[3]}`" if key[3] else ""
                yield f"| `{'.'.join(path)}` | {default} | {' '.join(comment).replace('|', chr(92) + '|')} |"
            comment = []


def main() -> int:
    """Runs all checks, tells each, and fails if one did."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tools", type=Path)
    parser.add_argument("binary", type=Path, nargs="?")
    parser.add_argument("--write", action="store_true")
    flags = parser.parse_args()
    check = Check(flags.tools.resolve(), write=flags.write)
    failed = 0
    checks: list[Callable[[], str]] = [check.golden, check.table, check.runbooks]
    if flags.binary is None:
        checks.append(check.scripts)
    else:
        checks += [
            check.lint, check.refused, check.schemas, check.custom, check.policies, check.secrets, check.config,
            check.network, check.backups, check.rotation, check.web_identity, check.hooks, check.alerts,
            check.platforms,
        ]  # fmt: skip
        for method in (check.transit, check.metrics, check.settings):
            checks.append(functools.update_wrapper(functools.partial(method, flags.binary.resolve()), method))
    for one in checks:
        try:
            print(f"ok    {one()}", flush=True)
        except BrokenError as broken:
            failed += 1
            print(f"FAIL  {one.__name__}: {broken}", flush=True)
    print(f"chart: {len(checks) - failed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
