"""Prints the YAML documents in its arguments, merged as Helm merges values."""

import sys
from functools import reduce
from typing import Any

import yaml


def merge(base: Any, override: Any) -> Any:
    """Merges maps by key; any other value replaces the earlier one."""
    if isinstance(base, dict) and isinstance(override, dict):
        return base | {key: merge(base.get(key), value) for key, value in override.items()}
    return override


if __name__ == "__main__":
    yaml.safe_dump(reduce(merge, map(yaml.safe_load, sys.argv[1:])), sys.stdout)
