"""The Lambda handlers that `hikyaku worker` runs, one for each queue.

Messages can arrive twice and out of order. So they carry only an order's id, and each handler acts on the order's
current status.
"""

import json
import logging
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC
from typing import Any

import boto3
from orders import connect

REMINDERS_ARN = "arn:aws:sqs:us-east-1:000000000000:reminders"
# The API requires a role, which Hikyaku only stores.
ROLE_ARN = "arn:aws:iam::000000000000:role/unused"

Json = dict[str, Any]

logger = logging.getLogger(__name__)
scheduler = boto3.client("scheduler")


def batch_handler(process: Callable[[int], None]) -> Callable[[Json, object], Json]:
    """Makes a handler that calls `process` for each order. Only the messages that fail are delivered again."""

    def handler(event: Json, _context: object) -> Json:
        failures = []
        for record in event["Records"]:
            try:
                process(json.loads(record["body"])["order"])
            except Exception:
                logger.exception("message %s failed", record["messageId"])
                failures.append({"itemIdentifier": record["messageId"]})
        return {"batchItemFailures": failures}

    return handler


@batch_handler
def bill(order_id: int) -> None:
    """Schedules the reminder of a new order, and cancels that of a paid one."""
    with connect() as database:
        order = database.execute("SELECT * FROM orders WHERE id = %s", (order_id,)).fetchone()
    if order is None:
        raise LookupError(f"order {order_id} does not exist")
    name = f"order-{order.id}"
    if order.status != "placed":
        with suppress(scheduler.exceptions.ResourceNotFoundException):
            scheduler.delete_schedule(Name=name)
        return
    with suppress(scheduler.exceptions.ConflictException):
        scheduler.create_schedule(
            Name=name,
            ScheduleExpression=f"at({order.due_at.astimezone(UTC):%Y-%m-%dT%H:%M:%S})",
            FlexibleTimeWindow={"Mode": "OFF"},
            ActionAfterCompletion="DELETE",
            Target={"Arn": REMINDERS_ARN, "RoleArn": ROLE_ARN, "Input": json.dumps({"order": order.id})},
        )


@batch_handler
def remind(order_id: int) -> None:
    """Reminds the customer, unless the payment has overtaken the reminder."""
    with connect() as database:
        update = "UPDATE orders SET status = 'reminded' WHERE id = %s AND status = 'placed' RETURNING *"
        if order := database.execute(update, (order_id,)).fetchone():
            print(f"reminding {order.customer} to pay order {order.id}")


@batch_handler
def ship(order_id: int) -> None:
    """Ships a paid order. A crash before the commit repeats this, so give a carrier the id as an idempotency key."""
    with connect() as database:
        update = "UPDATE orders SET status = 'shipped' WHERE id = %s AND status = 'paid' RETURNING *"
        if order := database.execute(update, (order_id,)).fetchone():
            print(f"shipping order {order.id} to {order.customer}")
