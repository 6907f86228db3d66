#!/usr/bin/env python3
"""Checks that the real Claude Code, Codex, Gemini CLI and Copilot CLI see the same MCP server before `init`, after it,
and after `init --undo`.

The agents are isolated as in `hook.py`. Exit code 0: the check passed; 1: it failed; 2: Node.js is missing; 77: this
machine does not allow namespaces.
"""

import os
import sys
from pathlib import Path

from coding_agents import isolation
from coding_agents.agents import Agent, ClaudeCode, Codex, Copilot, Gemini
from desktop.comparison import Comparison
from harness import Processes, run_parts

AGENTS: list[type[Agent]] = [ClaudeCode, Codex, Copilot, Gemini]


def compare(_binaries: Path, root: Path, names: list[str]) -> int:
    processes = Processes()
    parts = []
    for kind in (it for it in AGENTS if it.name in names):
        agent = kind(root, root / "node_modules", processes)
        # The broker cannot be downloaded here.
        agent.env["XDG_CACHE_HOME"] = os.environ.get("XDG_CACHE_HOME", str(Path.home() / ".cache"))
        parts += [(f"{kind.name}: {name}", part) for name, part in Comparison(agent).parts()]
    return 0 if run_parts(parts, processes) else 1


if __name__ == "__main__":
    sys.exit(isolation.main(__doc__, [kind.name for kind in AGENTS], compare))
