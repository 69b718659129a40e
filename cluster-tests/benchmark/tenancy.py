"""Hikyaku with tenants and access keys that the admin API creates."""

import http.client
import json
import secrets
from contextlib import closing
from typing import Any

from clusters import Hikyaku
from processes import BenchmarkError, Command, wait_until
from signed import Connection, Tenant, send_all

CONNECTIONS = 64


class ManyTenants(Hikyaku):
    def start(self) -> str:
        (self.directory / "sealing.key").write_text(secrets.token_hex(64))
        return super().start()

    def security_flags(self, is_router: bool) -> Command:
        return ["--auth-sealing-key-file", "sealing.key"]

    def post(self, path: str, body: dict[str, Any]) -> Any:
        with closing(http.client.HTTPConnection(self.admin, timeout=30)) as connection:
            connection.request("POST", path, json.dumps(body), {"content-type": "application/json"})
            response = connection.getresponse()
            if response.status != 201:
                raise BenchmarkError(f"{path} returned status {response.status}: {response.read().decode()}")
            return json.load(response)

    def create_tenant(self, name: str, **limits: int) -> Tenant:
        self.post("/v1/tenants", {"name": name, "limits": limits})
        key = self.post(f"/v1/tenants/{name}/keys", {})
        return Tenant(key["tenant"], key["id"], key["secret"])

    def await_nodes(self, newest: Tenant) -> None:
        """A follower learns of a new access key shortly after its creation."""

        def know_key() -> bool:
            try:
                for port in self.node_ports:
                    with closing(Connection(port)) as connection:
                        connection.call(newest.sqs("ListQueues"))
            except BenchmarkError:
                return False
            return True

        wait_until(know_key, self.servers)

    def create_tenants(self, count: int, queues: int) -> list[Tenant]:
        """Each has so many queues, named from `queue-0` on."""
        tenants = [self.create_tenant(f"tenant-{number}") for number in range(count)]
        if tenants:
            self.await_nodes(tenants[-1])
        names = [f"queue-{number}" for number in range(queues)]
        requests = (tenant.sqs("CreateQueue", QueueName=name) for name in names for tenant in tenants)
        send_all(self.node_ports, requests, CONNECTIONS)
        return tenants
