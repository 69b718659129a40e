"""Runs one program of docs/clients.md as the page describes: page_suite.py python|js DIRECTORY

The program is saved in DIRECTORY, where `run` has installed a pinned version of its SDK.
"""

import json
import os
import re
import shlex
import subprocess
import sys
import textwrap
import unittest
from pathlib import Path

PAGE = (Path(__file__).parents[3] / "docs/clients.md").read_text(encoding="utf-8")
LANGUAGE, DIRECTORY = sys.argv[1:]


def block(language: str, after: str = "") -> str:
    """The first fenced block of a language that follows the text `after`."""
    return textwrap.dedent(re.findall(rf"```{language}\n(.*?) *```", PAGE[PAGE.index(after) :], re.DOTALL)[0])


class Page(unittest.TestCase):
    def shell(self, command: str) -> str:
        """Runs a command with the page's variables, adapted to this suite's server and key."""
        exports = block("sh")
        self.assertIn("AWS_ENDPOINT_URL_SQS=http://127.0.0.1:9324", exports)
        exports = exports.replace("http://127.0.0.1:9324", os.environ["HIKYAKU_ENDPOINT"])
        exports = re.sub(r"(\w+)=any", lambda match: f"{match[1]}={shlex.quote(os.environ[match[1]])}", exports)
        environment = {name: os.environ[name] for name in ("PATH", "HOME", "HIKYAKU_BIN", "AWS_EC2_METADATA_DISABLED")}
        environment["HIKYAKU_ADMIN_ADDRESS"] = os.environ["ADMIN_ADDRESS"]
        script = f'hikyaku() {{ "$HIKYAKU_BIN" "$@"; }}\n{exports}{command}'
        return subprocess.check_output(["bash", "-euc", script], cwd=DIRECTORY, env=environment, text=True)

    def test_one_message_is_processed_and_the_other_becomes_a_dead_letter(self) -> None:
        _install, command = block("sh", after=f"```{LANGUAGE}").splitlines()
        name = command.split()[-1]
        Path(DIRECTORY, name).write_text(block(LANGUAGE, after=f"*{name}*"))
        self.assertEqual(self.shell(command), block("text"))

        dead_letters = json.loads(self.shell(block("sh", after="```text").strip() + " -o json"))
        self.assertEqual([message["Body"] for message in dead_letters], ["malformed"])
        self.assertEqual(json.loads(self.shell("hikyaku peek thumbnails -o json")), [])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
