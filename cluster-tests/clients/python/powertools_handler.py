"""A Lambda handler with Powertools that forwards each message; see pod_suite.py."""

import asyncio

from aws_lambda_powertools import Logger, Tracer
from aws_lambda_powertools.utilities.batch import AsyncBatchProcessor, EventType, async_process_partial_response
from forward import forward

logger, tracer, processor = Logger(), Tracer(), AsyncBatchProcessor(EventType.SQS)

# It is bound to the first event loop that waits for it.
lock = asyncio.Lock()


async def handle_record(record):
    if record.body in ("fail", "throw"):
        raise ValueError(record.body)
    async with lock:
        await asyncio.sleep(0)
        forward(record.body)


@logger.inject_lambda_context
@tracer.capture_lambda_handler
def handler(event, context):
    return async_process_partial_response(event, handle_record, processor, context)
