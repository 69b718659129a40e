"""A Lambda handler that copies each message to the queue `done`."""

import os
from typing import Any

import boto3

sqs = boto3.client("sqs", endpoint_url=os.environ["AWS_ENDPOINT_URL_SQS"])
done = sqs.create_queue(QueueName="done")["QueueUrl"]


def handler(event: dict[str, Any], _context: object) -> None:
    """Copies one batch."""
    for record in event["Records"]:
        sqs.send_message(QueueUrl=done, MessageBody=record["body"])
