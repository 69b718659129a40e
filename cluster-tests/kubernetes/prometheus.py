"""A Prometheus process as a test sees it, and what Grafana makes of its values."""

import json
import time
import urllib.parse
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

INTERVAL_MS = 500
DEFAULT_VARIABLES = {"$tenant": ".*", "$queue": ".*", "$__rate_interval": "5m"}


@dataclass
class Prometheus:
    """One process. `variables` select its cluster in the queries of the dashboards."""

    name: str
    port: int
    folder: Path
    variables: dict[str, str]

    def configure(self, config: dict[str, Any], rules: dict[str, Any]) -> list[str]:
        """Writes a configuration with short intervals, and its rules without their `for`. Returns the flags."""
        groups = [group | {"rules": [rule | {"for": "0s"} for rule in group["rules"]]} for group in rules["groups"]]
        (rule_file,) = config["rule_files"]
        (self.folder / rule_file).write_text(yaml.safe_dump({"groups": groups}))
        interval = f"{INTERVAL_MS}ms"
        jobs = [job | {"scrape_interval": interval} for job in config["scrape_configs"]]
        fast = config | {"global": {"evaluation_interval": interval}, "scrape_configs": jobs}
        (self.folder / f"{self.name}.yaml").write_text(yaml.safe_dump(fast))
        return [
            f"--config.file={self.folder}/{self.name}.yaml",
            f"--storage.tsdb.path={self.folder}/{self.name}",
            f"--web.listen-address=127.0.0.1:{self.port}",
        ]

    def api(self, path: str, **parameters: str | float) -> Any:
        """Calls the HTTP API."""
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.urlopen(url, timeout=10) as response:
            return json.load(response)["data"]

    def query(self, expression: str, at: float | None = None) -> Any:
        """The series of a query that may use the variables of the dashboards."""
        for name, value in (DEFAULT_VARIABLES | self.variables).items():
            expression = expression.replace(name, value)
        return self.api("query", query=expression, time=at or time.time())["result"]

    def total(self, expression: str, at: float | None = None) -> float | None:
        """The sum of a query's series; None without data."""
        values = [float(series["value"][1]) for series in self.query(expression, at)]
        return sum(values) if values else None

    def by_labels(self, expression: str, *labels: str) -> dict[str, float]:
        """The values of a query's series, by the values of these labels with spaces between them."""
        return {
            " ".join(series["metric"].get(label, "") for label in labels).strip(): float(series["value"][1])
            for series in self.query(expression)
        }

    def alerts(self) -> list[dict[str, str]]:
        """The labels of the active alerts, after the next evaluation of the rules."""
        time.sleep(INTERVAL_MS / 1000)
        rules = [rule for group in self.api("rules")["groups"] for rule in group["rules"]]
        assert all(rule["health"] == "ok" for rule in rules), [rule.get("lastError") for rule in rules]
        return [alert["labels"] for rule in rules for alert in rule.get("alerts", [])]


def colour(panel: dict[str, Any], value: float | None) -> str:
    """The colour of a stat panel: that of the last threshold that the value reaches, or of the first without data."""
    assert panel["targets"][0]["instant"], "a range query keeps showing its last value after the data has ended"
    base, *steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
    reached = [step for step in steps if value is not None and step["value"] <= value]
    return str([base, *reached][-1]["color"])
