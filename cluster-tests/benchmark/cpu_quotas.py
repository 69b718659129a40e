"""Gives processes a CPU quota each, in cgroups of version 1 or 2. It needs the right to create cgroups."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from processes import BenchmarkError, Command

VERSION_1_ROOT = Path("/sys/fs/cgroup/cpu")
VERSION_2_ROOT = Path("/sys/fs/cgroup")
# A process that has used its quota stops for the rest of the period. With the usual 100 ms, that wait would dominate.
PERIOD_US = 25_000
# The kernel accepts no smaller quota.
QUOTA_US_MIN = 1_000


@contextmanager
def cpu_quota(name: str, cores: float) -> Iterator[Command]:
    """Yields the words that run a command within the quota. The command must end before the context does."""
    quota_us = round(cores * PERIOD_US)
    if quota_us < QUOTA_US_MIN:
        raise BenchmarkError(f"a CPU quota must be at least {QUOTA_US_MIN / PERIOD_US} cores")
    is_version_1 = (VERSION_1_ROOT / "cpu.cfs_quota_us").exists()
    group = (VERSION_1_ROOT if is_version_1 else VERSION_2_ROOT) / f"hikyaku-benchmark-{os.getpid()}-{name}"
    try:
        group.mkdir()
    except OSError as error:
        raise BenchmarkError(f"cannot create a cgroup for a CPU quota; run as root: {error}") from error
    try:
        if is_version_1:
            (group / "cpu.cfs_period_us").write_text(str(PERIOD_US))
            (group / "cpu.cfs_quota_us").write_text(str(quota_us))
        elif (group / "cpu.max").exists():
            (group / "cpu.max").write_text(f"{quota_us} {PERIOD_US}")
        else:
            raise BenchmarkError(f"the CPU controller is not enabled in {VERSION_2_ROOT / 'cgroup.subtree_control'}")
        # The server sizes its thread pools when it starts, so it must join the cgroup first.
        yield ["/bin/sh", "-c", 'echo $$ >"$0" && exec "$@"', group / "cgroup.procs"]
    finally:
        group.rmdir()
