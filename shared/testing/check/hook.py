#!/usr/bin/env python3
"""Checks that `controlplane hook` governs the real Claude Code, Codex, Copilot CLI and Gemini CLI.

A scripted model drives each agent, which runs in a temporary folder with a temporary HOME, an otherwise empty
environment, and telemetry off. Everything runs in a network namespace that has only a loopback interface. Exit code
0: the check passed; 1: it failed; 2: Node.js is missing; 77: this machine does not allow namespaces.
"""

import sys
from pathlib import Path

from coding_agents import isolation
from coding_agents.agents import Agent, ClaudeCode, Codex, Copilot, Gemini
from coding_agents.scenario import ClaudeCodeScenario, CodexScenario, CopilotScenario, Parts, Scenario
from harness import run_parts
from tools import Check

SCENARIOS: dict[type[Agent], type[Scenario]] = {
    ClaudeCode: ClaudeCodeScenario,
    Codex: CodexScenario,
    Copilot: CopilotScenario,
    Gemini: Scenario,
}
STAMP = '#!/bin/sh\necho "$1" >> stamps\n'


class HookCheck(Check):
    def install_hook(self) -> None:
        self.run("controlplane", "hook", "install")

    def replay(self) -> None:
        self.run("controlplane", "replay", "--all")


def run_isolated(binaries: Path, root: Path, names: list[str]) -> int:
    (root / "bin" / "stamp").write_text(STAMP)
    (root / "bin" / "stamp").chmod(0o755)
    check = HookCheck(binaries, root)
    # Managed settings do not refer to a program in the administrator's home directory.
    check.env["HOME"] = str(root / "administrator")
    check.env.setdefault("XDG_CACHE_HOME", str(Path.home() / ".cache"))
    parts: Parts = [
        ("the control plane is running", check.start),
        ("the hook is installed", check.install_hook),
    ]
    for kind, scenario in SCENARIOS.items():
        if kind.name in names:
            agent = kind(root, root / "node_modules", check.processes)
            parts += [(f"{kind.name}: {name}", part) for name, part in scenario(check, agent).parts()]
    parts.append(("the log replays without differences", check.replay))
    return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(isolation.main(__doc__, [kind.name for kind in SCENARIOS], run_isolated))
