"""Profiles with `role_arn`, and the responses of STS."""

import json
import os
import tempfile
import time
import urllib.parse
import urllib.request
from pathlib import Path
from unittest import mock

import boto3
from boto3_dev_support import ACCOUNT, ONCE, DevSuite, any_client
from boto3_support import ENDPOINT, fresh_name

ROLE = f"arn:aws:iam::{ACCOUNT}:role/team/deploy"

CONFIG = """
[profile source]
aws_access_key_id = {AWS_ACCESS_KEY_ID}
aws_secret_access_key = {AWS_SECRET_ACCESS_KEY}

[profile assumed]
source_profile = source
role_arn = {role}
external_id = shop
"""


class Roles(DevSuite):
    def session_with_role(self, endpoint):
        """A session that assumes the role at this endpoint when it first signs a request."""
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        config = Path(directory.name, "config")
        config.write_text(CONFIG.format(role=ROLE, **os.environ))
        environment = mock.patch.dict(os.environ, AWS_CONFIG_FILE=str(config), AWS_ENDPOINT_URL_STS=endpoint)
        environment.start()
        self.addCleanup(environment.stop)
        return boto3.Session(profile_name="assumed")

    def test_a_profile_with_a_role_works_with_any_credentials(self):
        session = self.session_with_role(self.endpoint)
        sqs = session.client("sqs", endpoint_url=self.endpoint, config=ONCE)
        url = sqs.create_queue(QueueName=fresh_name())["QueueUrl"]
        self.assertIn(url, self.sqs.list_queues()["QueueUrls"])
        self.assertEqual(session.get_credentials().method, "assume-role")

    def test_a_server_with_access_keys_grants_nothing_and_says_what_to_use(self):
        sqs = self.session_with_role(ENDPOINT).client("sqs", endpoint_url=ENDPOINT, config=ONCE)
        error = self.refused("AccessDenied", 403, sqs.list_queues)
        self.assertRegex(str(error), "Remove role_arn.*web_identity_token_file")

    def test_a_session_has_its_name_and_duration(self):
        sts = any_client("sts", self.endpoint)
        start = time.time()
        response = sts.assume_role(RoleArn=ROLE, RoleSessionName="ci", DurationSeconds=43_200, Policy="{}")
        self.assertEqual(response["AssumedRoleUser"]["Arn"], f"arn:aws:sts::{ACCOUNT}:assumed-role/deploy/ci")
        self.assertGreater(response["Credentials"]["Expiration"].timestamp(), start + 43_000)
        self.refused("ValidationError", 400, sts.assume_role, RoleArn=ROLE, RoleSessionName="c i")

    def test_a_role_may_be_in_any_partition(self):
        sts = any_client("sts", self.endpoint)
        for partition in ["aws-cn", "aws-us-gov"]:
            response = sts.assume_role(RoleArn=ROLE.replace("aws", partition), RoleSessionName="ci")
            self.assertTrue(response["Credentials"]["SessionToken"])

    def test_an_expiration_is_a_number_in_json(self):
        for action in ["AssumeRole", "AssumeRoleWithWebIdentity"]:
            form = {"Action": action, "RoleArn": ROLE, "RoleSessionName": "ci", "WebIdentityToken": "token"}
            body = urllib.parse.urlencode(form).encode()
            request = urllib.request.Request(self.endpoint, body, {"Accept": "application/json"})
            with self.subTest(action), urllib.request.urlopen(request) as response:
                result = json.load(response)[f"{action}Response"][f"{action}Result"]
                self.assertIsInstance(result["Credentials"]["Expiration"], int)
