#!/usr/bin/env python3
"""Checks that a project folder from an earlier release starts with its history, its rules and its tool names.

The agent uses the official MCP SDK, and starts the entry that the release's `init` wrote.
Exit code 0: the check passed; 1: it failed.
"""

import json
import sys
import tempfile
from pathlib import Path

from harness import ROOT, expect, run_parts
from tools import PARTS, Agent, Check, options

ARCHIVE = ROOT / "shared/runtime/replay/tests/replay/released/f758bf6.project.tar.xz"


class Story(Check):
    def open(self) -> None:
        self.pip(PARTS / "requirements.txt")
        self.run("tar", "-xof", str(ARCHIVE))
        self.root /= "project"
        self.start()

    def has_history(self) -> None:
        listed = self.command("execution", "list")
        expect(listed["total"] == 4, "the release's four calls are not listed", str(listed))
        summary = self.command("replay", "--all")["summary"]
        expect(summary["differences"] == summary["notRederived"] == 0, "the log does not replay", str(summary))

    def follows_rules(self) -> None:
        effects = self.root / "effects"
        before = effects.read_text()
        entry = json.loads((self.root / ".mcp.json").read_text())["mcpServers"]["control-plane"]
        agent = Agent(self, "env", f"PATH={self.env['PATH']}", entry["command"], *entry["args"])
        denied = agent.call("notes__wipe", topic="all")
        expect(denied["isError"] and "rule 2" in denied["text"], "the call was not denied by its rule", str(denied))
        allowed = agent.call("notes__add_note", topic="lunch")
        agent.close()
        expect(effects.read_text() == before + '{"topic": "lunch"}\n', "the tool received other calls", str(allowed))


def main() -> int:
    binaries = options(__doc__).parse_args().binaries
    with tempfile.TemporaryDirectory(prefix="released-") as root:
        story = Story(binaries.resolve(), Path(root).resolve())
        parts = [
            ("the project starts", story.open),
            ("its history is listed and replays", story.has_history),
            ("its client entry serves the same tools under the same rules", story.follows_rules),
        ]
        return 0 if run_parts(parts, story.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
