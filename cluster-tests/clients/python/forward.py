"""Forwards its argument to a queue and a topic; see pod_suite.py."""

import os
import sys

import boto3

sqs, sns = boto3.client("sqs"), boto3.client("sns")


def forward(body):
    url = sqs.get_queue_url(QueueName=os.environ["OUTPUT_QUEUE"])["QueueUrl"]
    sqs.send_message(QueueUrl=url, MessageBody=body)
    sns.publish(TopicArn=os.environ["OUTPUT_TOPIC"], Message=body)


if __name__ == "__main__":
    forward(sys.argv[1])
