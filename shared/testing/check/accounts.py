#!/usr/bin/env python3
"""Checks that two people sign in by URL, connect their own accounts, and each see only their own data.

Uses the official MCP SDK as client and server, `oidc-provider` as both authorization servers, and Chromium.
Exit code 0: the check passed; 1: it failed.
"""

import shutil
import sys
import tempfile
from pathlib import Path

from harness import expect, run_parts
from tools import HERE, Check, options

WITHIN_S = 600


class Story(Check):
    def install(self) -> None:
        shutil.copytree(HERE / "accounts", self.root, dirs_exist_ok=True)
        self.npm(HERE / "accounts")
        self.run("npx", "biome", "check")

    def play(self) -> None:
        log = self.root / "story.log"
        story = self.processes.start(["node", "story.mjs"], log, cwd=self.root, env=self.env)
        try:
            expect(self.processes.wait(story, WITHIN_S) == 0, "the story failed")
        finally:
            print(log.read_text())


def main() -> int:
    binaries = options(__doc__).parse_args().binaries
    with tempfile.TemporaryDirectory(prefix="accounts-") as root:
        check = Story(binaries.resolve(), Path(root).resolve())
        parts = [("dependencies install, and the lint passes", check.install), ("the story passes", check.play)]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
