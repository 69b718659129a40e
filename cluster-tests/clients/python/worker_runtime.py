"""A custom Lambda runtime that posts the faulty response that each message names, and notes the statuses."""

import json
import os
from http.client import HTTPConnection

from worker_handler import note

INVOCATION = "/2018-06-01/runtime/invocation"


def connect():
    return HTTPConnection(os.environ["AWS_LAMBDA_RUNTIME_API"])


def respond(request_id, payload, trailer=b""):
    connection = connect()
    connection.putrequest("POST", f"{INVOCATION}/{request_id}/response")
    connection.putheader("Transfer-Encoding", "chunked")
    connection.endheaders(b"%x\r\n%s\r\n0\r\n%s\r\n" % (len(payload), payload, trailer))
    note("statuses", connection.getresponse().status)


while True:
    connection = connect()
    connection.request("GET", f"{INVOCATION}/next")
    invocation = connection.getresponse()
    request_id = invocation.headers["Lambda-Runtime-Aws-Request-Id"]
    match json.load(invocation)["Records"][0]["body"]:
        case "trailer":
            respond(request_id, b"{}", b"Lambda-Runtime-Function-Error-Type: Late\r\n")
        case "too large":
            respond(request_id, b" " * (6 * 2**20 + 101))
        case "not json":
            respond(request_id, b"OK")
        case "wrong id":
            respond("another", b"OK")
            respond(request_id, b"{}")
