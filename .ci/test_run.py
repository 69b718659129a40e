"""Tests which steps .ci/run starts, and when it stops. A script that records its argument replaces .ci/step."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
CHECK = {"format", "sources", "deny", "scripts", "golden"}
FAKE_STEP = """#!/bin/sh
echo "$1" >>started
test "$1" = "$FAILING" || exit 0
printf '%s\\n' '---- a_test stdout ----' 'the cause'
exit 1
"""


def run_script(*arguments, failing="", skip=""):
    """Returns the completed process, and the steps in the order in which they started."""
    with tempfile.TemporaryDirectory() as directory:
        scripts = Path(directory, ".ci")
        scripts.mkdir()
        shutil.copy(ROOT / ".ci/run", scripts)
        (scripts / "step").write_text(FAKE_STEP)
        (scripts / "step").chmod(0o755)
        started = Path(directory, "started")
        started.touch()
        environment = {**os.environ, "FAILING": failing, "HIKYAKU_SKIP": skip}
        result = subprocess.run([scripts / "run", *arguments], env=environment, capture_output=True, check=False)
        return result, started.read_text().split()


def run(*arguments, **options):
    """Returns the exit status, and the steps in the order in which they started."""
    result, steps = run_script(*arguments, **options)
    return result.returncode, steps


class Run(unittest.TestCase):
    def test_the_gate_starts_with_the_check_and_clippy(self):
        status, steps = run()
        self.assertEqual(status, 0)
        self.assertCountEqual(steps[: len(CHECK)], CHECK)
        later = steps[len(CHECK) :]
        self.assertEqual(later[:2], ["lint", "build"])
        self.assertCountEqual(later[2:], ["tests", "processes", "simulation", "seed", "smoke", "chart", "boto3"])

    def test_the_other_suites_follow_the_gate(self):
        gate = run()[1]
        self.assertCountEqual(run("all")[1][: len(gate)], gate)

    def test_a_failed_check_ends_every_run(self):
        for name in ("check", "gate", "all", "console"):
            status, steps = run(name, failing="sources")
            self.assertEqual(status, 1)
            self.assertCountEqual(steps, CHECK)

    def test_a_failure_of_clippy_or_the_build_ends_the_run(self):
        for step in ("lint", "build"):
            status, steps = run(failing=step)
            self.assertEqual((status, steps[-1]), (1, step))

    def test_a_later_failure_is_reported_after_the_other_steps(self):
        for step in ("tests", "simulation", "chart"):
            status, steps = run("all", failing=step)
            self.assertEqual((status, steps[-1]), (1, "all-tests-ran"))

    def test_the_summary_repeats_why_a_test_failed(self):
        result, _ = run_script(failing="processes")
        self.assertIn(b"the cause", result.stdout.partition(b"== summary")[2])

    def test_a_group_can_be_skipped(self):
        self.assertEqual(run("console", skip="check"), (0, ["build", "console"]))

    def test_skipping_the_gate_still_builds_the_binary(self):
        self.assertEqual(run("console", skip="gate"), (0, ["build", "console"]))
        self.assertEqual(run("console", skip="gate,build"), (0, ["console"]))

    def test_a_named_step_that_cannot_run_is_rejected(self):
        self.assertEqual(run("all-tests-ran", skip="check"), (2, []))

    def test_an_unknown_name_is_rejected(self):
        self.assertEqual(run("consoles"), (2, []))
        self.assertEqual(run(skip="consoles"), (2, []))

    def test_the_jobs_of_the_workflow_run_every_step(self):
        workflow = (ROOT / ".github/workflows/ci.yml").read_text()
        names = " ".join(re.findall(r"^ {10}- (.*)", workflow, re.MULTILINE)).split()
        self.assertCountEqual(run(*names)[1], run("all")[1])


if __name__ == "__main__":
    unittest.main()
