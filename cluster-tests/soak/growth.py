"""Decides whether a series of evenly spaced samples levels off. It does no I/O.

The first quarter of a run is the warm-up. Each other quarter has a floor and a peak, which a sawtooth does not move.
A series grows if either of them rises by more than the tolerance twice in a row, which a single step does not, and the
second rise is more than half of the first. Rises that keep halving add up to no more than the last one.
A leak that begins in the last quarter looks like a step.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

# The warm-up must outlast the longest timer that frees something: tombstones, empty slices and finished timers stay
# for ten minutes. Each quarter must also span several purges of the log.
JUDGED_SECONDS_MIN = 3600

Verdict = Literal["level", "slowing", "GROWS", "not judged"]


@dataclass(frozen=True)
class Growth:
    """Floors and peaks are the 10th and 90th percentiles, so that a short dip or burst does not count."""

    floors: list[float]
    peaks: list[float]
    tolerance: float
    verdict: Verdict


def judge(samples: Sequence[float], seconds: float, noise: float, retained_per_hour: float = 0) -> Growth:
    """A series may rise by what is deliberately retained. `noise` does not add up, so its two rises share it."""
    count = len(samples)
    if count < 4:
        raise ValueError(f"{count} samples cannot be divided into quarters")
    quarters = [sorted(samples[count * number // 4 : count * (number + 1) // 4]) for number in (1, 2, 3)]
    floors = [quarter[len(quarter) // 10] for quarter in quarters]
    peaks = [quarter[len(quarter) * 9 // 10] for quarter in quarters]
    tolerance = noise / 2 + retained_per_hour * seconds / 4 / 3600
    rises = [(middle - first, last - middle) for first, middle, last in (floors, peaks)]
    sustained = [(earlier, later) for earlier, later in rises if min(earlier, later) > tolerance]
    if seconds < JUDGED_SECONDS_MIN:
        return Growth(floors, peaks, tolerance, "not judged")
    if any(later > earlier / 2 for earlier, later in sustained):
        return Growth(floors, peaks, tolerance, "GROWS")
    return Growth(floors, peaks, tolerance, "slowing" if sustained else "level")
