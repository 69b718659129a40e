"""Renders the chart as platform teams use it: platforms.py TOOLS

It is a subchart, has names that YAML reads as other types, and gets the values that the manual shows.
"""

import json
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[2]
CHART = ROOT / "helm/hikyaku"
INSTANCE = "app.kubernetes.io/instance"
# Together, these value sets render every template that needs no cluster.
SETS = ["autoscaling", "backup-s3", "gateway", "ingress", "monitoring", "network", "queues", "transit", "web-identity"]
EVERYTHING = [f"--values={CHART}/ci/{name}.yaml" for name in SETS]
CERT_MANAGER = "--set=tls.certManager.enabled=true,tls.clients.enabled=true"
RESTORE = "--set=backup.restore.enabled=true"

Object = dict[str, Any]


class Loader(yaml.CSafeLoader):
    """Reads `1e3` as a number, as Kubernetes does."""


Loader.add_implicit_resolver("tag:yaml.org,2002:float", re.compile(r"^\d+e\d+$"), list("0123456789"))


def helm(*arguments: str | Path, values: Object | None = None, major: int = 4) -> subprocess.CompletedProcess[str]:
    """Runs `helm template` with the values."""
    command = [f"{sys.argv[1]}/bin/helm{major}", "template", *map(str, arguments), "--values=-"]
    return subprocess.run(command, input=json.dumps(values or {}), capture_output=True, text=True, check=False)


def render(*arguments: str | Path, values: Object | None = None, major: int = 4) -> list[Object]:
    """The objects of a render that has to succeed."""
    done = helm(*arguments, values=values, major=major)
    assert done.returncode == 0, f"{arguments}: {done.stderr}"
    return [item for item in yaml.load_all(done.stdout, Loader) if item]


def find(objects: list[Object], kind: str, name: str) -> Object:
    """The only object of this kind and name."""
    [found] = [item for item in objects if (item["kind"], item["metadata"]["name"]) == (kind, name)]
    return found


def fields(tree: Any, *names: str) -> Iterator[Any]:
    """The values of the fields with these names, at any depth."""
    if isinstance(tree, dict):
        yield from (tree[name] for name in names if name in tree)
    for child in tree.values() if isinstance(tree, dict) else tree if isinstance(tree, list) else []:
        yield from fields(child, *names)


def example(text: str) -> Object:
    """The only YAML block of docs/kubernetes.md that contains the text."""
    blocks = re.findall(r"```yaml\n(.*?)^ *```", (ROOT / "docs/kubernetes.md").read_text(), re.M | re.S)
    [block] = [block for block in blocks if text in block]
    return dict(yaml.safe_load(textwrap.dedent(block)))


def check_subchart(parent: Path) -> None:
    """Aliases share no object or selector, and one without a name keeps the selectors of its release."""
    shutil.copytree(CHART, parent / "charts/hikyaku")
    (parent / "Chart.yaml").write_text(
        json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0", **example("dependencies:")})
    )
    for major in (3, 4):
        values = example("instanceOverride") | {"global": {"team": "shop"}}
        objects = render("shop", parent, values=values, major=major)
        assert len({(item["kind"], item["metadata"]["name"]) for item in objects}) == len(objects)
        for item in objects:
            [instance] = set(fields(item, INSTANCE))
            assert instance in ("shop-orders", "shop-billing") and item["metadata"]["name"].startswith(instance), item
        assert "--instance=shop-orders" in next(fields(find(objects, "Deployment", "shop-orders-controller"), "args"))

        installed = {"orders": {"fullnameOverride": "orders"}, "billing": {"enabled": False}}
        objects = render("shop", parent, values=installed, major=major)
        assert set(fields(objects, INSTANCE)) == {"shop"}
        assert all(item["metadata"]["name"].startswith("orders") for item in objects)
        rejected = helm("shop", parent, values=installed | {"billing": {"fullnameOverride": "billing"}}, major=major)
        assert "set a different instanceOverride" in rejected.stderr, rejected.stderr


def with_free_strings(schema: Object, word: str) -> Any:
    """Values that set each name that the schema does not restrict to the word; None if there is no such name."""
    if schema == {"type": "string"}:
        return word
    if schema.get("items") == {"type": "string"}:
        return [word]
    children = {key: with_free_strings(child, word) for key, child in schema.get("properties", {}).items()}
    return {key: child for key, child in children.items() if child} or None


def types(tree: Any, path: str = "") -> set[str]:
    """The path and type of each scalar."""
    if isinstance(tree, dict):
        return {found for key, child in tree.items() for found in types(child, f"{path}.{key}")}
    if isinstance(tree, list):
        return {found for child in tree for found in types(child, path)}
    return {f"{path}: {type(tree).__name__}"}


def check_names() -> None:
    """No name changes its type, and a Service's name begins with a letter."""
    schema = json.loads((CHART / "values.schema.json").read_text())
    expected = None
    for word in ("word", "2024", "true", "1e3", "null"):
        values = with_free_strings(schema, word)
        values["backup"]["volumeClaim"] = ""
        values["admin"]["ingress"] = values["ingress"]
        values["nodes"]["podSpec"] = {"serviceAccountName": word}
        flags = (word, CHART, f"--namespace={word}", *EVERYTHING)
        objects = render(*flags, RESTORE, "--set=tls.clients.enabled=true", values=values)
        objects += render(*flags, CERT_MANAGER)
        found = {found for item in objects for found in types(item, item["kind"])}
        expected = expected or found
        assert found == expected, f"with the name {word}: {sorted(found - expected)}"
        assert all(item["metadata"]["name"][0].isalpha() for item in objects if item["kind"] == "Service")


def check_common_metadata() -> None:
    """Every object and template has it, specific values win, and nothing immutable changes."""
    common = {"commonLabels": {"team": "all"}, "commonAnnotations": {"team": "all"}}
    specific = {"routers": {"podLabels": {"team": "web"}, "podAnnotations": {"team": "web"}}}
    immutable = ("selector", "podSelector", "labelSelector", "volumeClaimTemplates")
    for flag in (CERT_MANAGER, RESTORE):
        plain = render("queues", CHART, *EVERYTHING, flag)
        objects = render("queues", CHART, *EVERYTHING, flag, values=common | specific)
        assert list(fields(objects, *immutable)) == list(fields(plain, *immutable))
        routers = find(objects, "Deployment", "queues-router")["spec"]["template"]
        for item in [*objects, *fields(objects, "template", "jobTemplate")]:
            teams = [item["metadata"].get(field, {}).get("team") for field in ("labels", "annotations")]
            assert teams == ["web" if item is routers else "all"] * 2, item["metadata"]


def check_openshift() -> None:
    """No pod names an id, and each policy that allows DNS allows port 5353."""
    objects = render("queues", CHART, *EVERYTHING, RESTORE, values={"assignedUser": True})
    assert not list(fields(objects, "runAsUser", "runAsGroup", "fsGroup"))
    assert set(fields(objects, "runAsNonRoot")) == {True}
    for name in ("queues", "queues-api"):
        ports = find(objects, "NetworkPolicy", name)["spec"]["egress"][0]["ports"]
        assert all({"port": 5353, "protocol": protocol} in ports for protocol in ("UDP", "TCP"))


def check_isolation() -> None:
    """The label with which `hikyaku chaos` isolates a pod closes its ports, instead of opening them."""
    objects = render("queues", CHART)
    selector = find(objects, "NetworkPolicy", "queues")["spec"]["podSelector"]
    selector["matchExpressions"][0]["operator"] = "Exists"
    closed = {"podSelector": selector, "policyTypes": ["Ingress", "Egress"]}
    assert find(objects, "NetworkPolicy", "queues-isolated")["spec"] == closed


def check_sidecars() -> None:
    """The manual's sidecar and a plain container reach nodes and routers, behind the server."""
    values = example("extraInitContainers")
    values["extraContainers"] = [{"name": "{{ .Release.Name }}", "image": "a"}]
    objects = render("queues", CHART, values=values)
    for workload in (("StatefulSet", "queues"), ("Deployment", "queues-router")):
        pod = find(objects, *workload)["spec"]["template"]["spec"]
        assert [container["name"] for container in pod["containers"]] == ["hikyaku", "queues"]
        assert pod["initContainers"] == values["extraInitContainers"] and pod["volumes"][1:] == values["extraVolumes"]
    assert values["networkPolicy"]["extraEgress"][0] in find(objects, "NetworkPolicy", "queues")["spec"]["egress"]


def check_exposure() -> None:
    """Proxies use HTTPS exactly if the client port has TLS, and a load balancer gets its ranges."""
    service = {"type": "LoadBalancer", "loadBalancerSourceRanges": ["10.0.0.0/8"]}
    for values, protocol in ((example("zoneFromHost"), "HTTPS"), (example("linkerd.io/inject"), None)):
        objects = render("queues", CHART, f"--values={CHART}/ci/ingress.yaml", values=values | {"service": service})
        annotations = find(objects, "Ingress", "queues")["metadata"]["annotations"]
        assert annotations.get("nginx.ingress.kubernetes.io/backend-protocol") == protocol
        spec = find(objects, "Service", "queues")["spec"]
        assert "appProtocol" not in spec["ports"][0]
        assert spec["loadBalancerSourceRanges"] == service["loadBalancerSourceRanges"]
        (port,) = find(render("queues", CHART, values=values), "Service", "queues")["spec"]["ports"]
        assert port.get("appProtocol") == (protocol and "https")
    objects = render("queues", CHART, values=example("public_url"))
    assert "metrics.on_client_port = false" in find(objects, "ConfigMap", "queues")["data"]["hikyaku.toml"]


def check_own_configuration() -> None:
    """Nodes and routers read their configuration from their own pod, which a later release does not change."""
    for major in (3, 4):
        objects = render("queues", CHART, values={"config": {"log.level": "debug"}}, major=major)
        shared = find(objects, "ConfigMap", "queues")["data"]["hikyaku.toml"]
        assert 'log.level = "debug"' in shared
        for kind, name in (("StatefulSet", "queues"), ("Deployment", "queues-router")):
            pod = find(objects, kind, name)["spec"]["template"]
            assert pod["metadata"]["annotations"]["hikyaku/config"] == shared.strip()
            assert "metadata.annotations['hikyaku/config']" in fields(pod["spec"]["volumes"], "fieldPath")
            assert not list(fields(pod, "configMap"))


def check_server_side_apply() -> None:
    """Lists that are applied as a whole spell out their defaults, or Argo CD reports a difference."""
    objects = render("queues", CHART, *EVERYTHING)
    nodes = find(objects, "StatefulSet", "queues")["spec"]
    (claim,) = nodes["volumeClaimTemplates"]
    assert (claim["apiVersion"], claim["kind"]) == ("v1", "PersistentVolumeClaim")
    assert all("apiVersion" in field for field in fields(nodes["template"]["spec"]["volumes"], "fieldRef"))
    for endpoint in find(objects, "PodMonitor", "queues")["spec"]["podMetricsEndpoints"]:
        assert all("action" in rule for rule in endpoint["relabelings"]), endpoint
    route = find(objects, "HTTPRoute", "queues")["spec"]
    (rule,) = route["rules"]
    assert rule["matches"]
    assert rule["backendRefs"][0].keys() >= {"group", "kind", "weight"}
    assert route["parentRefs"][0].keys() >= {"group", "kind"}


def check_issuers() -> None:
    """Each port can have its own issuer, and the release's CA keeps its key."""
    own = {"kind": "Issuer", "name": "queues"}
    company = {"kind": "ClusterIssuer", "name": "company"}
    for values, issuers in (
        ({}, [own, own]),
        ({"certManager": {"issuerRef": company}}, [company, company]),
        ({"clients": {"issuerRef": company}}, [own, company]),
    ):
        objects = render("queues", CHART, CERT_MANAGER, values={"tls": values})
        certificates = [find(objects, "Certificate", f"queues-{port}-tls") for port in ("peers", "clients")]
        assert list(fields(certificates, "issuerRef")) == issuers, values
    authority = find(render("queues", CHART, CERT_MANAGER), "Certificate", "queues-authority")
    assert authority["spec"]["privateKey"]["rotationPolicy"] == "Never"


def check_keda() -> None:
    """The manual's production values let KEDA reach the client port."""
    policy = find(render("queues", CHART, values=example("zoneFromHost")), "NetworkPolicy", "queues")
    clients = policy["spec"]["ingress"][0]
    assert clients["ports"] == [{"port": 9324}]
    assert "keda" in fields(clients["from"], "kubernetes.io/metadata.name")


def check_endpoints() -> None:
    """The manual's applications send no service's requests to AWS."""
    pattern = re.compile(r"name: AWS_ENDPOINT_URL_(\w+)")
    services = set(pattern.findall((CHART / "templates/NOTES.txt").read_text()))
    for page in ("kubernetes.md", "web-identity.md", "deployments.md"):
        assert services and services <= set(pattern.findall((ROOT / "docs" / page).read_text())), page


def check_warnings(directory: Path) -> None:
    """The notes warn of values that can lose data or grant access, and only of those."""
    chart = shutil.copytree(CHART, directory / "notes")
    # `helm template` omits the notes, so they are rendered as an object.
    (chart / "templates/NOTES.txt").rename(chart / "notes.txt")
    (chart / "templates/notes.yaml").write_text('kind: Notes\ntext: {{ tpl (.Files.Get "notes.txt") . | toJson }}\n')

    def notes(values: Object) -> str:
        objects = render("queues", chart, "--is-upgrade", "--show-only=templates/notes.yaml", values=values)
        return str(objects[0]["text"])

    def webhook(url: str) -> Object:
        return {"topics": {"events": {"subscriptions": {url: {}}}}}

    backup = {"enabled": True, "volumeClaim": "backups", "sealingKeyChecksum": "0" * 64}
    own_key: Object = {"auth": {"sealingKeySecret": "own"}}
    key_in_file: Object = {"config": {"auth.keys": ["000000000000:AKIDSHOP:@/keys/shop"]}}
    safe = notes(own_key | key_in_file | webhook("https://example.com/a@b"))
    assert "authenticates a cluster member" in safe
    for warning, values in (
        ("cannot be decrypted", {}),
        ("sign for any host", {"tls": {"clients": {"enabled": True}}}),
        ("brings it back", {"tls": {"peersSecret": "own"}}),
        ("deletes the backups", {"backup": backup}),
        ("contains a secret", {"config": {"auth.keys": ["000000000000:AKIDSHOP:secret"]}}),
        ("contains credentials", webhook("https://user:password@example.com/")),
    ):
        assert warning in notes(values) and warning not in safe, warning


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        check_subchart(Path(directory))
    with tempfile.TemporaryDirectory() as directory:
        check_warnings(Path(directory))
    check_names()
    check_common_metadata()
    check_openshift()
    check_isolation()
    check_sidecars()
    check_exposure()
    check_own_configuration()
    check_server_side_apply()
    check_issuers()
    check_keda()
    check_endpoints()
    print("subcharts, unusual names, OpenShift and the manual's values render")
