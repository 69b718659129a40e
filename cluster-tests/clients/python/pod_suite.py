"""SDKs and Lambda runtimes that are configured only by their environment, as in a pod.

Each language has a program that forwards a text to a queue and a topic with default clients. As a handler it throws on
`throw`, and reports `fail` as failed. The suite needs a network namespace with only loopback, so that a client that
ignores its endpoint reaches nothing, and starts its own server there.
"""

import os
import re
import subprocess
import sys
import unittest
from contextlib import ExitStack
from pathlib import Path

import boto3
from boto3_support import ENDPOINT, attributes_of, fresh_name, fresh_queue, receive, send
from harness import free_port, wait_until
from issuer import serve_issuer
from worker_support import BINARY, HERE, PATIENCE, WorkerTest, counts, fill, get, with_dead_letters

INSTALLED = Path(os.environ["INSTALLED"])
ADMIN = os.environ["ADMIN_ADDRESS"]
KEY = {name: os.environ[name] for name in ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"]}
KEPT = ["PATH", "HOME", "TMPDIR", "PYTHONDONTWRITEBYTECODE", "AWS_EC2_METADATA_DISABLED"]

# Not the region that some clients assume.
REGION = os.environ["AWS_REGION"]

GO = INSTALLED / "go/forward/forward"
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-cp"]
POWERTOOLS = [sys.executable, "-m", "awslambdaric", "powertools_handler.handler"]
PROGRAMS = {
    "boto3": [sys.executable, HERE / "forward.py"],
    "boto3-query": [INSTALLED / "query/bin/python", HERE / "forward.py"],
    "node": ["node", INSTALLED / "node/forward.js"],
    "go": [GO],
    "java": [*JAVA, f"{INSTALLED}/java-current/*", HERE.parent / "java/Forward.java"],
}
SUBJECT = "system:serviceaccount:shop:orders"


def start_server(endpoint, admin, *flags, **variables):
    arguments = ["--listen", endpoint.removeprefix("http://"), "--admin-listen", admin, *flags]
    variables |= {"HIKYAKU_REGION": REGION, "TMPDIR": os.environ["TMPDIR"]}
    server = subprocess.Popen([BINARY, "dev", "--ephemeral", *arguments], env=variables, stdout=subprocess.DEVNULL)
    unittest.addModuleCleanup(server.wait)
    unittest.addModuleCleanup(server.kill)
    wait_until("a ready server", lambda: get(f"{endpoint}/readyz")[0] == 200, PATIENCE)


def setUpModule():
    assert not subprocess.check_output(["ip", "link", "show", "up"]), "this is not a new network namespace"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    keys = ":".join(["000000000000", *KEY.values()])
    start_server(ENDPOINT, ADMIN, "--multi-tenant", HIKYAKU_AUTH_KEYS=keys)


def administer(*arguments):
    subprocess.run([BINARY, *arguments, "--admin", ADMIN], stdout=subprocess.DEVNULL, check=True)


def variables_in(page):
    return dict(re.findall(r"- \{name: (AWS_\w+), value: (.*)\}", (HERE.parents[2] / page).read_text()))


def variables_of_the_notes():
    """What the chart's notes tell a pod to set, with the contents of the Secret."""
    values = {'"{{ $url }}"': ENDPOINT, "{{ $region }}": REGION}
    return KEY | {name: values[value] for name, value in variables_in("helm/hikyaku/templates/NOTES.txt").items()}


def drain(queue):
    bodies = []
    while messages := receive(queue, VisibilityTimeout=600):
        bodies += [message["Body"] for message in messages]
    return sorted(bodies)


class PodTest(WorkerTest):
    """Its processes inherit no AWS settings. What they forward arrives twice in `output`."""

    def setUp(self):
        super().setUp()
        sns, self.output = boto3.client("sns", endpoint_url=ENDPOINT), fresh_queue()
        topic, arn = sns.create_topic(Name=fresh_name())["TopicArn"], attributes_of(self.output, "QueueArn")["QueueArn"]
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn, Attributes={"RawMessageDelivery": "true"})
        self.inherited = {name: os.environ[name] for name in KEPT}
        self.inherited |= {"OUTPUT_QUEUE": arn.rpartition(":")[2], "OUTPUT_TOPIC": topic}

    def assert_forwarded(self, bodies):
        self.until(lambda: counts(self.output)[0] >= 2 * len(bodies))
        self.assertEqual(drain(self.output), sorted(2 * bodies))


class Notes(PodTest):
    def succeeds(self, *command, **variables):
        self.assert_exit(self.spawn(*command, **variables_of_the_notes(), **variables), 0)

    def test_the_manual_has_the_same_variables(self):
        self.assertEqual({*variables_in("docs/kubernetes.md"), *KEY}, {*variables_of_the_notes()})

    def test_sdks_need_nothing_else(self):
        for name, command in PROGRAMS.items():
            self.succeeds(*command, name)
        self.assert_forwarded(list(PROGRAMS))

    def test_version_1_of_the_cli_and_of_the_java_sdk_need_only_the_url_as_well(self):
        self.succeeds(INSTALLED / "awscli/bin/aws", "sqs", "list-queues", "--endpoint-url", ENDPOINT)
        self.succeeds(*JAVA, f"{INSTALLED}/java-old/*", HERE.parent / "java/Old.java", HIKYAKU_ENDPOINT=ENDPOINT)

    def test_the_worker_needs_nothing_else(self):
        queue = fresh_queue()
        fill(queue, ["a"])
        self.spawn(BINARY, "worker", queue.rpartition("/")[2], "--", GO, **variables_of_the_notes())
        self.assert_forwarded(["a"])


class WebIdentity(PodTest):
    """Its processes have a token and a role, and no key."""

    @classmethod
    def setUpClass(cls):
        stack = ExitStack()
        cls.addClassCleanup(stack.close)
        cls.issuer = stack.enter_context(serve_issuer(Path(os.environ["TMPDIR"])))
        administer("issuer", "create", "local", "--url", cls.issuer.url)

    def setUp(self):
        super().setUp()
        self.role = ["000000000000", fresh_name()]
        self.arn = "arn:aws:iam::{}:role/{}".format(*self.role)
        administer("iam-role", "create", *self.role, "--issuer", "local", "--subject", SUBJECT, "--full-access")
        self.token = self.folder / "token"
        self.token.write_text(self.issuer.token(SUBJECT))
        self.inherited |= {"AWS_ROLE_ARN": self.arn, "AWS_WEB_IDENTITY_TOKEN_FILE": str(self.token)}
        self.inherited |= {"AWS_REGION": REGION, "AWS_DEFAULT_REGION": REGION, "AWS_CONFIG_FILE": "config"}

    def outcome(self, *command, **variables):
        (self.folder / "log").write_text("")
        return self.spawn(*command, **variables).wait(PATIENCE), self.log()

    def test_sdks_assume_the_role_only_with_its_subject(self):
        self.inherited |= {f"AWS_ENDPOINT_URL_{service}": ENDPOINT for service in ["SQS", "SNS", "STS"]}
        names = ["boto3", "node", "go", "java"]
        for process in [self.spawn(*PROGRAMS[name], name) for name in names]:
            self.assert_exit(process, 0)
        self.token.write_text(self.issuer.token(f"{SUBJECT}-other"))
        for name in names:
            status, log = self.outcome(*PROGRAMS[name], "denied")
            self.assertNotEqual(status, 0, name)
            self.assertIn("Not authorized to perform sts:AssumeRoleWithWebIdentity", log)
        self.assert_forwarded(names)

    def test_a_handler_exchanges_its_token_where_the_worker_does(self):
        queue = fresh_queue()
        fill(queue, ["a"])
        self.worker(queue, "--concurrency 1", ["--", GO])
        self.assert_forwarded(["a"])

    def test_the_shovel_uses_only_its_profiles_and_replaces_ended_sessions(self):
        profile = f"[profile side]\nrole_arn = {self.arn}\nweb_identity_token_file = {self.token}\n"
        (self.folder / "config").write_text(profile)
        queue = fresh_queue()
        sides = ["--from", queue, "--to", self.output, "--from-profile", "side", "--to-profile", "side"]
        shovel = self.spawn(BINARY, "shovel", *sides, AWS_ROLE_ARN="other", AWS_ENDPOINT_URL_STS="http://127.0.0.1:1")
        fill(queue, ["first"])
        self.until_empty(queue)
        administer("iam-role", "revoke", *self.role, "--yes")
        fill(queue, ["revoked"])
        self.until_empty(queue)
        self.token.write_text(f"\ufeff{self.issuer.token('renamed')}\r\n")
        administer("iam-role", "update", *self.role, "--subject", "renamed")
        fill(queue, ["rotated"])
        self.until_empty(queue)
        administer("iam-role", "delete", *self.role, "--yes")
        fill(queue, ["deleted"])
        self.assert_exit(shovel, 1)
        self.assertRegex(self.log(), "cannot assume role .*AccessDenied")
        self.assertEqual(drain(self.output), ["first", "revoked", "rotated"])

    def test_the_cli_prefers_keys_to_the_token_and_the_token_to_a_profile(self):
        keys = "".join(f"{name} = {value}\n" for name, value in KEY.items())
        (self.folder / "config").write_text(f"[profile keys]\n{keys}")
        valid, other = self.issuer.token(SUBJECT), self.issuer.token("other")
        amazon, profile = self.issuer.token(SUBJECT, "sts.amazonaws.com"), {"AWS_PROFILE": "keys"}
        for token, variables, error in [
            (valid, {}, ""),
            (other, KEY, ""),
            (other, profile, "AccessDenied"),
            (amazon, profile, ""),
            (amazon, {}, "token was not sent"),
            (valid, {"AWS_ENDPOINT_URL_STS": "http://127.0.0.1:1"}, "at http://127.0.0.1:1: cannot connect"),
            (valid, {"AWS_ROLE_ARN": ""}, "is set without AWS_ROLE_ARN"),
            (valid, {"AWS_WEB_IDENTITY_TOKEN_FILE": "missing"}, 'cannot read the web identity token "missing"'),
        ]:
            self.token.write_text(token)
            status, log = self.outcome(BINARY, "queue", "list", "--endpoint-url", ENDPOINT, **variables)
            self.assertEqual(status, 1 if error else 0, log)
            self.assertIn(error, log)
            self.assertNotIn(token, log)


class Runtimes(PodTest):
    def start(self, queue, flags, command):
        """Only the worker can tell the handler its endpoint and AWS_DEFAULT_REGION."""
        flags = ["--endpoint-url", ENDPOINT, "--error-visibility-timeout", "0", *flags.split()]
        self.spawn(BINARY, "worker", queue, *flags, "--", *command, **KEY, AWS_REGION=REGION)

    def assert_runs(self, *command):
        queue, dead = with_dead_letters(1)
        good = [f"飛脚 {number}" for number in range(9)]
        fill(queue, ["fail", *good])
        self.start(queue, "--concurrency 1 --batch-size 3", command)
        self.until_empty(queue)
        for body in ["throw", "last"]:
            send(queue, body)
            self.until_empty(queue)
        self.until(lambda: counts(dead)[0] >= 2)
        self.assertEqual(drain(dead), ["fail", "throw"], self.log()[-3000:])
        self.assert_forwarded([*good, "last"])

    def test_python_with_powertools(self):
        self.assert_runs(*POWERTOOLS)

    def test_node(self):
        for name in ["forward.js", "package.json", "node_modules"]:
            (self.folder / name).symlink_to(INSTALLED / "node" / name)
        self.assert_runs("node_modules/.bin/aws-lambda-ric", "forward.handler")

    def test_go(self):
        self.assert_runs(GO)

    def test_java(self):
        libraries = f"{INSTALLED}/java-current/*"
        self.assert_exit(self.spawn("javac", "-cp", libraries, "-d", ".", HERE.parent / "java/Forward.java"), 0)
        runtime = "com.amazonaws.services.lambda.runtime.api.client.AWSLambda"
        self.assert_runs(*JAVA, f".:{libraries}", runtime, "Forward::handleRequest")

    def test_a_handler_gets_the_placeholder_key_or_the_profile_of_the_context(self):
        endpoint = f"http://127.0.0.1:{free_port()}"
        start_server(endpoint, f"127.0.0.1:{free_port()}")
        self.inherited["HOME"] = str(self.folder)
        (self.folder / ".aws").mkdir()
        (self.folder / ".aws/credentials").write_text("[jobs]\naws_access_key_id = JOBS\naws_secret_access_key = a\n")
        boto3.client("sqs", endpoint_url=endpoint).create_queue(QueueName="jobs")
        script = "import boto3, signal; print('key', boto3.Session().get_credentials().access_key); signal.pause()"
        handler = ["--concurrency", "1", "--", sys.executable, "-uc", script]
        self.spawn(BINARY, "worker", "jobs", "--endpoint-url", endpoint, *handler)
        self.until(lambda: "key any" in self.log())
        added = self.spawn(BINARY, "context", "add", "jobs", "--endpoint-url", endpoint, "--profile", "jobs")
        self.assert_exit(added, 0)
        self.spawn(BINARY, "worker", "jobs", "--context", "jobs", *handler)
        self.until(lambda: "key JOBS" in self.log())


if __name__ == "__main__":
    unittest.main()
