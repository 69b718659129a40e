"""A small client for SQS, SNS and S3 on loopback. It signs requests, never retries, and is faster than an SDK."""

import hashlib
import hmac
import http.client
import json
import time
import urllib.parse
from dataclasses import dataclass
from typing import Any

REGION = "us-east-1"
TIMEOUT_SECONDS = 60


@dataclass(frozen=True)
class AccessKey:
    id: str
    secret: str


class ResponseError(Exception):
    def __init__(self, status: int, text: str) -> None:
        super().__init__(f"{status} {text}")
        self.status = status


class Client:
    """One connection, for one thread."""

    def __init__(self, port: int, key: AccessKey) -> None:
        self.port, self.key = port, key
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_SECONDS)

    def __del__(self) -> None:
        self.connection.close()

    def sign(self, service: str, method: str, target: str, body: bytes, headers: dict[str, str]) -> dict[str, str]:
        """The headers of Signature Version 4. The query of `target` must be sorted and encoded."""
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        digest = hashlib.sha256(body).hexdigest()
        common = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": digest, "x-amz-date": now}
        headers = dict(sorted((headers | common).items()))
        path, _, query = target.partition("?")
        names = ";".join(headers)
        request = [method, path, query, *(f"{name}:{value}" for name, value in headers.items()), "", names, digest]
        scope = f"{now[:8]}/{REGION}/{service}/aws4_request"
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256("\n".join(request).encode()).hexdigest()])
        signature = f"AWS4{self.key.secret}".encode()
        for part in [*scope.split("/"), text]:
            signature = hmac.digest(signature, part.encode(), "sha256")
        fields = f"Credential={self.key.id}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
        return headers | {"authorization": f"AWS4-HMAC-SHA256 {fields}"}

    def request(self, method: str, target: str, body: bytes, headers: dict[str, str]) -> bytes:
        try:
            self.connection.request(method, target, body, headers)
            response = self.connection.getresponse()
            content = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            raise ConnectionError(f"port {self.port}: {error!r}") from error
        if response.status >= 300:
            raise ResponseError(response.status, content.decode())
        return content

    def s3(self, method: str, target: str, body: bytes = b"", headers: dict[str, str] | None = None) -> bytes:
        return self.request(method, target, body, self.sign("s3", method, target, body, headers or {}))

    def sqs(self, action: str, **members: Any) -> Any:
        body = json.dumps(members).encode()
        headers = {"content-type": "application/x-amz-json-1.0", "x-amz-target": f"AmazonSQS.{action}"}
        return json.loads(self.request("POST", "/", body, self.sign("sqs", "POST", "/", body, headers)) or "{}")

    def sns(self, action: str, members: dict[str, str]) -> str:
        body = urllib.parse.urlencode({"Action": action, "Version": "2010-03-31"} | members).encode()
        headers = {"content-type": "application/x-www-form-urlencoded"}
        return self.request("POST", "/", body, self.sign("sns", "POST", "/", body, headers)).decode()

    def url(self, queue: str) -> str:
        return str(self.sqs("GetQueueUrl", QueueName=queue)["QueueUrl"])

    def receive(self, url: str, **members: Any) -> list[Any]:
        names = {"MessageAttributeNames": ["All"], "MessageSystemAttributeNames": ["ApproximateReceiveCount"]}
        response = self.sqs("ReceiveMessage", QueueUrl=url, MaxNumberOfMessages=10, **names, **members)
        return list(response.get("Messages", []))

    def batch(self, action: str, url: str, entries: list[dict[str, Any]]) -> None:
        """Raises an error unless every entry succeeds."""
        response = self.sqs(action, QueueUrl=url, Entries=[{"Id": str(n)} | it for n, it in enumerate(entries)])
        for failure in response.get("Failed", []):
            raise ResponseError(400 if failure["SenderFault"] else 500, json.dumps(failure))

    def delete(self, url: str, messages: list[Any]) -> None:
        self.batch("DeleteMessageBatch", url, [{"ReceiptHandle": it["ReceiptHandle"]} for it in messages])
