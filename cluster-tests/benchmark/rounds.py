"""Decides how many rounds a ratio needs. On a noisy machine, a few rounds cannot tell a ratio from a nearby target."""

from collections.abc import Sequence

ROUNDS_MAX = 25


def is_undecided(ratios: Sequence[float], target: float, lead: int) -> bool:
    """A sequential sign test: it ends when the rounds on either side of the target outnumber the others by `lead`."""
    above = sum(ratio >= target for ratio in ratios)
    below = len(ratios) - above
    return abs(above - below) < lead and len(ratios) < ROUNDS_MAX


def describe_rounds(ratios: Sequence[float], target: float) -> str:
    return f"{sum(ratio >= target for ratio in ratios)} of {len(ratios)}"
