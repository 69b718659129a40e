"""Runs one recipe of docs/test-server.md: test_server_suite.py python|js DIRECTORY

The recipe is saved in DIRECTORY, where `run` has installed a pinned version of its SDK. It gets two more tests, of which
the second would see the message of the first if the recipe did not reset its server.
"""

import os
import re
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

PAGE = (Path(__file__).parents[3] / "docs/test-server.md").read_text(encoding="utf-8")
LANGUAGE, DIRECTORY = sys.argv[1:]

FURTHER_TESTS = {
    "python": """
@pytest.mark.parametrize("turn", [1, 2])
def test_empty(sqs, turn):
    assert "Messages" not in sqs.receive_message(QueueUrl="orders")
    sqs.send_message(QueueUrl="orders", MessageBody="left")
""",
    "js": """
for (const turn of [1, 2]) {
  test(`empty ${turn}`, async () => {
    assert.equal((await sqs.receiveMessage({ QueueUrl: "orders" })).Messages, undefined);
    await sqs.sendMessage({ QueueUrl: "orders", MessageBody: "left" });
  });
}
""",
}


def block(language: str) -> str:
    """The first fenced block of a language."""
    return textwrap.dedent(re.findall(rf"```{language}\n(.*?) *```", PAGE, re.DOTALL)[0])


class Recipe(unittest.TestCase):
    def test_each_test_starts_empty_and_the_server_is_removed(self) -> None:
        before_recipe = PAGE[: PAGE.index(f"```{LANGUAGE}")]
        name, command = re.findall(r"Save this as \*(.+?)\*, and run `(.+?)`", before_recipe)[-1]
        with tempfile.TemporaryDirectory(dir=DIRECTORY) as project, tempfile.TemporaryDirectory() as data:
            Path(project, name).write_text(block(LANGUAGE) + FURTHER_TESTS[LANGUAGE])
            Path(project, "queues.toml").write_text(block("toml"))
            Path(project, "hikyaku").symlink_to(os.environ["HIKYAKU_BIN"])
            environment = {"PATH": f"{project}:{os.environ['PATH']}", "HOME": os.environ["HOME"], "TMPDIR": data}
            output = subprocess.check_output(command.split(), cwd=project, env=environment, text=True)
            self.assertRegex(output, r"3 passed|pass 3")
            self.assertEqual(list(Path(data).glob("hikyaku-dev-*")), [])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
