"""The verdict on synthetic series."""

import math
import unittest
from collections.abc import Callable

from growth import Verdict, judge


def verdict(value_at: Callable[[int], float], seconds: int = 7200, retained_per_hour: float = 0) -> Verdict:
    return judge([value_at(second) for second in range(0, seconds, 5)], seconds, 4, retained_per_hour).verdict


class Verdicts(unittest.TestCase):
    def test_a_flat_series_is_level(self) -> None:
        self.assertEqual(verdict(lambda _: 100), "level")

    def test_a_sawtooth_is_level(self) -> None:
        for period in (70, 290, 1000, 3600):
            self.assertEqual(judge([second % period / period * 50 for second in range(7200)], 7200, 4).verdict, "level")

    def test_a_single_step_is_level_at_any_time(self) -> None:
        for step in range(1440):
            self.assertEqual(judge([100] * step + [200] * (1440 - step), 7200, 4).verdict, "level")

    def test_an_approach_to_a_bound_passes(self) -> None:
        self.assertEqual(verdict(lambda second: min(second, 2400)), "level")
        self.assertEqual(verdict(lambda second: 500 * (1 - math.exp(-second / 1800))), "slowing")

    def test_a_slow_leak_grows_even_under_a_larger_sawtooth(self) -> None:
        self.assertEqual(verdict(lambda second: second / 300 + second % 290 / 290 * 50), "GROWS")

    def test_a_leak_below_the_noise_in_each_quarter_grows(self) -> None:
        self.assertEqual(verdict(lambda second: second / 600), "GROWS")

    def test_rising_peaks_grow_although_the_floor_stays(self) -> None:
        self.assertEqual(verdict(lambda second: second / 300 if second % 100 < 30 else 0), "GROWS")

    def test_only_growth_beyond_what_is_retained_counts(self) -> None:
        self.assertEqual(verdict(lambda second: second / 36, retained_per_hour=100), "level")
        self.assertEqual(verdict(lambda second: second / 30, retained_per_hour=100), "GROWS")

    def test_a_short_run_is_not_judged(self) -> None:
        self.assertEqual(verdict(lambda second: second, seconds=60), "not judged")


if __name__ == "__main__":
    unittest.main()
