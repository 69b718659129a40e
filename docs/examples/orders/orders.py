"""Places, pays and lists orders.

This program connects only to PostgreSQL, so it also takes orders while Hikyaku is unreachable. Each change commits
together with its event, which `hikyaku outbox` then publishes.
"""

import argparse
import json
import os
import sys
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Literal

import psycopg
from psycopg.rows import class_row

TOPIC_ARN = "arn:aws:sns:us-east-1:000000000000:orders"


@dataclass(frozen=True)
class Order:
    id: int
    customer: str
    item: str
    due_at: datetime
    status: Literal["placed", "reminded", "paid", "shipped"]


def connect() -> psycopg.Connection[Order]:
    """A `with` block around the connection is one transaction: it commits, or rolls back on an exception."""
    return psycopg.connect(os.environ["DATABASE_URL"], row_factory=class_row(Order))


def publish(database: psycopg.Connection[Order], order: Order) -> None:
    """Adds an event to the caller's transaction. The topic passes the group on to its queues, and filters by `kind`."""
    database.execute(
        "INSERT INTO hikyaku_outbox (destination, group_id, body, attributes) VALUES (%s, %s, %s, %s)",
        (TOPIC_ARN, order.customer, json.dumps({"order": order.id}), json.dumps({"kind": order.status})),
    )


def place(customer: str, item: str, due_in: timedelta) -> Order:
    with connect() as database:
        (order,) = database.execute(
            "INSERT INTO orders (customer, item, due_at) VALUES (%s, %s, now() + %s) RETURNING *",
            (customer, item, due_in),
        )
        publish(database, order)
        return order


def pay(order_ids: list[int]) -> list[Order]:
    """Pays all of the orders or none. A rollback also discards the events."""
    paid = []
    with connect() as database:
        # Locking rows in ascending order prevents deadlocks between payments.
        for order_id in sorted(set(order_ids)):
            order = database.execute(
                "UPDATE orders SET status = 'paid' WHERE id = %s AND status IN ('placed', 'reminded') RETURNING *",
                (order_id,),
            ).fetchone()
            if order is None:
                raise LookupError(f"order {order_id} does not exist or is already paid")
            publish(database, order)
            paid.append(order)
    return paid


def list_orders() -> list[Order]:
    with connect() as database:
        return database.execute("SELECT * FROM orders ORDER BY id").fetchall()


def main() -> None:
    parser = argparse.ArgumentParser(description="Place, pay and list orders.")
    commands = parser.add_subparsers(dest="command", required=True)
    place_parser = commands.add_parser("place", help="place an order")
    place_parser.add_argument("customer", help="ASCII letters, digits, - and _")
    place_parser.add_argument("item")
    place_parser.add_argument("--due-in", type=int, default=86_400, metavar="SECONDS", help="one day by default")
    commands.add_parser("pay", help="pay orders").add_argument("id", type=int, nargs="+")
    commands.add_parser("list", help="list all orders")
    arguments = parser.parse_args()
    if arguments.command == "place" and arguments.due_in < 0:
        parser.error("--due-in must not be negative")
    if "DATABASE_URL" not in os.environ:
        parser.error("DATABASE_URL is not set")

    try:
        if arguments.command == "place":
            orders = [place(arguments.customer, arguments.item, timedelta(seconds=arguments.due_in))]
        elif arguments.command == "pay":
            orders = pay(arguments.id)
        else:
            orders = list_orders()
    except (LookupError, OverflowError, UnicodeError, psycopg.Error) as error:
        sys.exit(f"error: {error}")
    for order in orders:
        print(order.id, order.customer, order.item, order.status)


if __name__ == "__main__":
    main()
