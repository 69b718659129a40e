"""Receives from the queue `done` until it has seen every number from FIRST to LAST: expect.py ENDPOINT FIRST LAST"""

import sys
import time

import boto3

endpoint, first, last = sys.argv[1:]
sqs = boto3.client("sqs", endpoint_url=endpoint)
done = sqs.get_queue_url(QueueName="done")["QueueUrl"]
missing = set(range(int(first), int(last) + 1))
deadline = time.monotonic() + 180
while missing and time.monotonic() < deadline:
    response = sqs.receive_message(QueueUrl=done, MaxNumberOfMessages=10, WaitTimeSeconds=1, VisibilityTimeout=3600)
    missing -= {int(message["Body"]) for message in response.get("Messages", [])}
assert not missing, f"never processed: {sorted(missing)}"
