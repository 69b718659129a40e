"""Passes one message per second through the queue `orders`, with an SDK that only the environment configures.

Prints `ok SESSION_KEY_ID TOKEN_HASH` or `failed ERROR` for each.
"""

import hashlib
import os
import signal
import sys
import time
import uuid
from pathlib import Path

import boto3
from botocore.exceptions import BotoCoreError, ClientError

signal.signal(signal.SIGTERM, lambda *_: sys.exit())
session = boto3.Session()
sqs = session.client("sqs")


def round_trip() -> None:
    """Sends a message, and consumes until it arrives."""
    queue = sqs.get_queue_url(QueueName="orders")["QueueUrl"]
    body = str(uuid.uuid4())
    sqs.send_message(QueueUrl=queue, MessageBody=body)
    for _ in range(30):
        for message in sqs.receive_message(QueueUrl=queue, WaitTimeSeconds=2, VisibilityTimeout=10).get("Messages", []):
            sqs.delete_message(QueueUrl=queue, ReceiptHandle=message["ReceiptHandle"])
            if message["Body"] == body:
                return
    raise TimeoutError(body)


for _ in range(3600):
    try:
        round_trip()
        token = Path(os.environ["AWS_WEB_IDENTITY_TOKEN_FILE"]).read_bytes()
        print("ok", session.get_credentials().access_key, hashlib.sha256(token).hexdigest()[:8], flush=True)
    except (BotoCoreError, ClientError, TimeoutError) as error:
        print("failed", repr(error), flush=True)
    time.sleep(1)
