"""A development server that accepts any credentials, beside the server with access keys that `run` starts."""

import json
import os
import subprocess

import boto3
from boto3_support import Suite
from botocore.config import Config

ACCOUNT = "000000000000"
ONCE = Config(retries={"total_max_attempts": 1}, read_timeout=60)


def any_client(service, endpoint, region="us-east-1", config=ONCE):
    return boto3.client(
        service, region, endpoint_url=endpoint, aws_access_key_id="any", aws_secret_access_key="any", config=config
    )


class DevSuite(Suite):
    """The tests of a class share one `hikyaku dev` at `endpoint`."""

    @classmethod
    def setUpClass(cls):
        command = [os.environ["HIKYAKU_BIN"], "dev", "--ephemeral", "--free-ports", "--log-level", "error"]
        server = subprocess.Popen(command, stdout=subprocess.PIPE)
        cls.addClassCleanup(server.communicate, timeout=30)
        cls.addClassCleanup(server.terminate)
        cls.endpoint = json.loads(server.stdout.readline())["endpoint"]
        cls.sqs = any_client("sqs", cls.endpoint)
