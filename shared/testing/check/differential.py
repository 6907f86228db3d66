#!/usr/bin/env python3
"""Checks that a governed call is indistinguishable from a direct call, on five third-party MCP servers.

Runs each server twice, in identical sandboxes: one instance is called directly, the other through the control plane.
The official Python SDK sends both the same requests, and the check approves whatever needs approval. It compares
listings, results, progress notifications, the requests that reach the server, and the contents of the sandboxes.
`differential/allowances.py` lists every accepted difference with its reason.

Installs pinned servers in a temporary folder, and stops only what it started. Exit code 0: no other difference;
1: there is one; 2: Node.js is missing.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from harness import expect, node, run_parts
from sandbox import SERVERS, Sandbox
from tools import HERE, PARTS, Check, options

OWN = HERE / "differential"
WITHIN_S = 1800


def install(check: Check) -> None:
    check.npm(PARTS)
    check.pip(PARTS / "requirements.txt", OWN / "git-requirements.txt")
    check.pip(PARTS / "sqlite-requirements.txt", target="python-sqlite")


def attach(check: Check, servers: list[str]) -> None:
    for server in servers:
        Sandbox(check.root, server, "direct").create()
        governed = Sandbox(check.root, server, "governed")
        governed.create()
        # Every agent lists every server's resources, so separate sessions start a process for each pair.
        # Only `everything` asks questions, which need a separate session.
        check.attach(server, governed.command(), "--sessions", "separate" if server == "everything" else "shared")


def compare(check: Check, servers: list[str], seed: int, calls: int) -> None:
    command = [sys.executable, "-B", str(OWN / "comparison.py"), str(seed), str(calls), *servers]
    env = check.env | {"PYTHONPATH": f"{check.env['PYTHONPATH']}{os.pathsep}{HERE}"}
    done = subprocess.run(command, cwd=check.root, env=env, stdin=subprocess.DEVNULL, timeout=WITHIN_S, check=False)
    expect(done.returncode == 0, f"governed calls differ from direct calls (--seed {seed} --random-calls {calls})")


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("--server", action="append", choices=SERVERS, help="check only this server (repeatable)")
    parser.add_argument("--seed", type=int, default=1, help="seed of the random order (default: 1)")
    parser.add_argument("--random-calls", type=int, default=40, metavar="N",
        help="steps in random order per server, after the fixed sequence (default: 40)")  # fmt: skip
    given = parser.parse_args()
    servers = list(dict.fromkeys(given.server or SERVERS))
    if not node("the reference MCP servers"):
        return 2
    with tempfile.TemporaryDirectory(prefix="differential-") as root:
        check = Check(given.binaries.resolve(), Path(root).resolve())
        parts = [
            ("the control plane is running", check.start),
            ("the servers and the SDK are installed", lambda: install(check)),
            ("the servers are attached", lambda: attach(check, servers)),
            ("governed calls match direct calls", lambda: compare(check, servers, given.seed, given.random_calls)),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
