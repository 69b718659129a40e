"""A Lambda handler that appends each invocation to a file, and then does what the message bodies say."""

import json
import os
import subprocess
import time
from pathlib import Path

FOLDER = Path(os.environ["FOLDER"])


def note(name, value):
    with open(FOLDER / name, "a") as file:
        file.write(json.dumps(value) + "\n")


note("starts", os.getpid())
if (FOLDER / "broken").exists():
    raise ImportError("a broken deployment")


def handler(event, context):
    records = event["Records"]
    bodies = [record["body"] for record in records]
    remaining_ms = context.get_remaining_time_in_millis()
    note("invocations", {"records": records, "bodies": bodies, "remaining_ms": remaining_ms})
    if "throw" in bodies:
        raise ValueError("thrown")
    if "exit" in bodies:
        os._exit(1)
    if "hang" in bodies:
        note("children", subprocess.Popen(["sleep", "60"]).pid)
        time.sleep(60)
    while "wait" in bodies and not (FOLDER / "proceed").exists():
        time.sleep(0.02)
    failed = [
        record
        for record in records
        if record["body"] == "fail"
        or (record["body"] == "fail once" and record["attributes"]["ApproximateReceiveCount"] == "1")
    ]
    return {"batchItemFailures": [{"itemIdentifier": record["messageId"]} for record in failed]}
