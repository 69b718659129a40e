"""An instrumented HTTP service that prints each body: consumer.py PORT COLLECTOR_URL."""

import sys
from wsgiref.simple_server import make_server
from wsgiref.types import StartResponse, WSGIEnvironment

from opentelemetry.instrumentation.wsgi import OpenTelemetryMiddleware
from telemetry import export_spans


def application(environment: WSGIEnvironment, start_response: StartResponse) -> list[bytes]:
    """Accepts every request."""
    print(environment["wsgi.input"].read(int(environment["CONTENT_LENGTH"])).decode())
    start_response("200 OK", [])
    return []


if __name__ == "__main__":
    export_spans("consumer", sys.argv[2])
    with make_server("127.0.0.1", int(sys.argv[1]), OpenTelemetryMiddleware(application)) as server:
        print("listening")
        server.serve_forever()
