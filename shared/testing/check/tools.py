#!/usr/bin/env python3
"""Checks that an agent can call an attached HTTP API, and that a call happens once if the API crashes during it.

Also provides the set-up that `differential.py` and `frameworks.py` share. Installs the official MCP SDK in a temporary
folder, and stops only what it started. Exit code 0: the check passed; 1: it failed.
"""

import argparse
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from approver import Approver
from dependencies import install_node, install_python
from harness import DEBUG_BUILD, Failed, Processes, environment, expect, run_parts

HERE = Path(__file__).resolve().parent
PARTS = HERE / "tools"

WITHIN_S = 120


class Check:
    """A control plane in a temporary folder, with the tools that are attached to it."""

    def __init__(self, binaries: Path, root: Path) -> None:
        self.root = root
        self.processes = Processes()
        self.env = environment(binaries, root) | {"PYTHONPATH": str(root / "python")}

    def run(self, *command: str, within_s: int = WITHIN_S) -> str:
        done = subprocess.run(
            command, cwd=self.root, env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
            timeout=within_s, check=False,
        )  # fmt: skip
        expect(
            done.returncode == 0, f"`{' '.join(command[:5])}` exit code {done.returncode}", done.stdout + done.stderr
        )
        return done.stdout

    def command(self, *words: str) -> Any:
        return json.loads(self.run("controlplane", "--json", *words).splitlines()[-1])

    def install(self) -> None:
        """Installs the reference servers for Node.js, and the Python SDK."""
        self.npm(PARTS)
        self.pip(PARTS / "requirements.txt")

    def npm(self, package: Path, target: str = ".") -> None:
        install_node(package, self.root / target)

    def pip(self, *requirements: Path, target: str = "python") -> None:
        for file in requirements:
            install_python(file, self.root / target)

    def start(self) -> None:
        log = self.root / "up.log"
        command = ["controlplane", "up", "--listen", "127.0.0.1:0"]
        self.up = self.processes.start(command, log, cwd=self.root, env=self.env)
        self.processes.until(self.up, log, "Press Ctrl-C to stop.")
        context = json.loads((self.root / ".control-plane" / "context.json").read_text())
        self.env["CONTROL_PLANE_URL"] = context["url"]
        self.env["CONTROL_PLANE_TOKEN"] = context["identities"]["submitter"]["token"]

    def bridge(self, kind: str, name: str) -> None:
        log = self.root / f"{name}.log"
        command = ["controlplane", "bridge", kind, f"{name}.bridge.json"]
        bridge = self.processes.start(command, log, cwd=self.root, env=self.env)
        self.processes.until(bridge, log, "serving")

    def attach(self, key: str, command: list[str], *options: str) -> None:
        """Attaches the MCP server that the command starts, using the two commands from the manual."""
        found = self.command("skill", "import", "mcp", "--install", "--key", key, *options, "--", *command)
        expect(found["installed"], f"the skill `{key}` was not installed", json.dumps(found))
        self.bridge("mcp", key)


class ApiCheck(Check):
    def __init__(self, binaries: Path, root: Path) -> None:
        super().__init__(binaries, root)
        self.notes = root / "notes"

    def approve(self) -> None:
        approver = Approver(self.root)
        deadline = time.monotonic() + WITHIN_S
        while not (pending := approver.pending()):
            expect(time.monotonic() < deadline, "no call is pending approval")
            time.sleep(0.1)
        approver.vote(pending[0])

    def attach_api(self, port: int = 0) -> None:
        log = self.root / "api.log"
        self.api = self.processes.start(
            [sys.executable, str(PARTS / "api.py"), str(self.notes), str(port)], log, env=self.env
        )
        self.processes.until(self.api, log, "\n")
        self.port = int(log.read_text())
        if port:
            return
        found = self.command("skill", "import", "openapi", "--install", "--private", "--url",
                             f"http://127.0.0.1:{self.port}", str(PARTS / "notes.yaml"))  # fmt: skip
        expect(found["actions"] == 2, "not all operations became actions", json.dumps(found))
        self.bridge("http", "notes")

    def lose_an_answer(self) -> None:
        agent = Agent(self)
        agent.ask("notes__writeNote", body={"text": "hello"})
        self.approve()
        written = agent.answer()
        result = [written["structured"][field] for field in ("status", "body")]
        expect(result == [201, {"text": "hello"}], "the note was not written", str(written))

        agent.ask("notes__writeNote", body={"text": "the power goes"})
        self.approve()
        deadline = time.monotonic() + WITHIN_S
        while "the power goes" not in self.notes.read_text():
            expect(time.monotonic() < deadline, "the API was not called")
            time.sleep(0.1)
        self.processes.forget(self.api)
        lost = agent.answer()
        expect(lost["isError"] and "OUTCOME UNKNOWN" in lost["text"], "no unknown outcome was reported", str(lost))
        self.attach_api(self.port)
        notes = self.notes.read_text().splitlines()
        expect(len(notes) == 2, "a note was written twice", "\n".join(notes))
        read = agent.call("notes__readNote", number=1)
        expect(read["structured"]["body"]["text"] == "the power goes", "the API was not called again", str(read))
        agent.close()

    def confirm_calls(self) -> None:
        before = len(self.notes.read_text().splitlines())
        task = self.command("task", "open", "Take notes", "--agent", "desktop-agent", "--confirm", "elicitation")
        self.run(sys.executable, str(PARTS / "end_user.py"), task["token"])
        notes = self.notes.read_text().splitlines()[before:]
        expect(len(notes) == 8 and all("accept" in it for it in notes), "other notes than the confirmed", str(notes))

    def relay_protocol(self) -> None:
        server = [sys.executable, str(PARTS / "hotel.py")]
        self.command("skill", "import", "mcp", "--install", "--sampling", "--", *server)
        self.bridge("mcp", "hotel")
        self.command("skill", "import", "mcp", "--install", "--key", "lounge", "--personal=env:CARD", "--", *server)
        self.bridge("mcp", "lounge")
        log = self.root / "replica.log"
        command = ["controlplane", "mcp", "--listen", "127.0.0.1:0"]
        self.processes.until(self.processes.start(command, log, cwd=self.root, env=self.env), log, "/mcp")
        self.run(sys.executable, str(PARTS / "guest.py"), log.read_text().split()[-1], within_s=600)


class Agent:
    """An agent in a separate process. Given a command, it calls the tools of the server that the command starts."""

    def __init__(self, check: Check, *server: str, wants_progress: bool = False) -> None:
        self.wants_progress = wants_progress
        self.process = subprocess.Popen(
            [sys.executable, str(PARTS / "agent.py"), *server],
            cwd=check.root,
            env=check.env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.tools = self.answer()

    def ask(self, tool: str, **arguments: Any) -> None:
        assert self.process.stdin
        call = {"tool": tool, "arguments": arguments, "progress": self.wants_progress}
        print(json.dumps(call), file=self.process.stdin, flush=True)

    def answer(self) -> Any:
        assert self.process.stdout
        line = self.process.stdout.readline()
        if not line:
            raise Failed("the agent exited")
        return json.loads(line)

    def call(self, tool: str, **arguments: Any) -> Any:
        self.ask(tool, **arguments)
        return self.answer()

    def close(self) -> None:
        assert self.process.stdin
        self.process.stdin.close()
        self.process.wait(WITHIN_S)


def options(description: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=(description or "").splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD,
        help="the folder that contains `controlplane` (default: target/debug)")  # fmt: skip
    return parser


def main() -> int:
    binaries = options(__doc__).parse_args().binaries
    with tempfile.TemporaryDirectory(prefix="tools-") as root:
        check = ApiCheck(binaries.resolve(), Path(root).resolve())
        parts = [
            ("the control plane is running", check.start),
            ("the SDK is installed", lambda: check.pip(PARTS / "requirements.txt")),
            ("an HTTP API is attached in two commands", check.attach_api),
            ("a call happens once although the API crashes during it", check.lose_an_answer),
            ("the end user confirms calls through elicitation", check.confirm_calls),
            ("questions and notifications are relayed, and denied tools are hidden", check.relay_protocol),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
