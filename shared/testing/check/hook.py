#!/usr/bin/env python3
"""Checks that `controlplane hook` governs the real Codex CLI, driven by a scripted model.

Codex runs in a temporary folder with a temporary HOME, an otherwise empty environment, and telemetry off. Everything
runs in a network namespace that has only a loopback interface. Exit code 0: the check passed; 1: it failed; 2: Node.js
is missing; 77: this machine does not allow network namespaces.
"""

import fcntl
import json
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from approver import Approver
from harness import expect, node, run_parts
from tools import HERE, WITHIN_S, Check, options

Item = dict[str, Any]
ISOLATED = ["unshare", "--map-root-user", "--net"]
SIOCSIFFLAGS, IFF_UP = 0x8914, 1
CONFIG = """\
model = "gpt-5.5"
model_provider = "scripted"
approval_policy = "never"
sandbox_mode = "danger-full-access"
check_for_update_on_startup = false
analytics.enabled = false
feedback.enabled = false

[model_providers.scripted]
name = "scripted"
base_url = "http://127.0.0.1:{port}/v1"
wire_api = "responses"
"""


class Model(ThreadingHTTPServer):
    """Serves OpenAI's Responses API. It makes the calls in `script`, and keeps the results that Codex returns."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Responses)
        self.script: list[Item] = []
        self.results: dict[str, str] = {}


class Responses(BaseHTTPRequestHandler):
    server: Model

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.results |= {it["call_id"]: str(it["output"]) for it in request["input"] if "output" in it}
        done = {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": "Done."}]}
        response = {"id": uuid.uuid4().hex}
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        for event in (
            {"type": "response.created", "response": response},
            {"type": "response.output_item.done", "item": self.server.script.pop(0) if self.server.script else done},
            {"type": "response.completed", "response": response},
        ):
            self.wfile.write(f"event: {event['type']}\ndata: {json.dumps(event)}\n\n".encode())

    def log_message(self, format: str, *args: object) -> None:
        """Keeps the access log out of the report."""


def shell(command: str) -> Item:
    return {"type": "function_call", "name": "exec_command", "arguments": json.dumps({"cmd": command})}


def add_file(path: str) -> Item:
    patch = f"*** Begin Patch\n*** Add File: {path}\n+hello\n*** End Patch"
    return {"type": "custom_tool_call", "name": "apply_patch", "input": patch}


class CodexCheck(Check):
    def __init__(self, binaries: Path, root: Path) -> None:
        super().__init__(binaries, root)
        self.home, self.project, self.model = root / "codex-home", root / "project", Model()
        self.resume: list[str] = []

    def configure(self) -> None:
        threading.Thread(target=self.model.serve_forever, daemon=True).start()
        self.project.mkdir()
        (self.home / ".codex").mkdir(parents=True)
        (self.home / ".codex" / "config.toml").write_text(CONFIG.format(port=self.model.server_port))
        self.run("controlplane", "hook", "install")
        settings = self.run("controlplane", "hook", "settings", "codex", "--wait", "0")
        (self.home / ".codex" / "hooks.json").write_text(settings)

    def prompt(self, *calls: Item) -> list[str]:
        """Runs one turn of the session, and returns the results that the model received."""
        ids = [uuid.uuid4().hex for _ in calls]
        self.model.script = [call | {"call_id": id} for call, id in zip(calls, ids, strict=True)]
        codex = str(next(self.root.glob("node_modules/@openai/codex-*/vendor/*/bin/codex")))
        # Codex runs only the hooks that its user has reviewed, and the review is interactive.
        command = [codex, "exec", "--skip-git-repo-check", "--dangerously-bypass-hook-trust", *self.resume, "Work."]
        done = subprocess.run(
            command, cwd=self.project, env={"HOME": str(self.home), "PATH": "/usr/bin:/bin"}, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, timeout=WITHIN_S, check=False,
        )  # fmt: skip
        expect(done.returncode == 0 and not self.model.script, "Codex failed", done.stdout + done.stderr)
        self.resume = ["resume", "--last"]
        return [self.model.results[id] for id in ids]

    def work(self) -> None:
        _, read = self.prompt(add_file("greeting.txt"), shell("cat greeting.txt | wc -c"))
        expect((self.project / "greeting.txt").exists() and "6" in read, "ordinary work was blocked", read)
        patch = add_file("through-shell.txt")["input"]
        (result,) = self.prompt(shell(f"apply_patch <<'EOF'\n{patch}\nEOF"))
        expect((self.project / "through-shell.txt").exists(), "a patch through the shell was blocked", result)
        task = self.command("execution", "list", "--limit", "1")["items"][0]["executionId"]
        task = self.command("execution", "get", task)["execution"]["taskId"]
        statuses = [it["status"] for it in self.command("task", "show", task)["timeline"]]
        expect(set(statuses) == {"completed"} and len(statuses) <= 3, "a call was recorded twice", str(statuses))

    def wait_for_approval(self) -> None:
        command, count = shell("echo once >> count.txt"), self.project / "count.txt"
        results = self.prompt(command, command)
        expect(all("not run yet" in it for it in results) and not count.exists(), "the call did not wait", str(results))
        approver = Approver(self.root)
        pending = approver.pending()
        expect(len(pending) == 1, "the retry did not find the same approval", str(pending))
        approver.vote(pending[0])
        results = self.prompt(command, command)
        expect(count.exists() and count.read_text() == "once\n", "one approval must allow one call", str(results))

    def block(self) -> None:
        (self.project / "link").symlink_to(self.root)
        calls = [add_file(path) for path in ("../outside.txt", "link/outside.txt", ".codex/hooks.json")]
        results = self.prompt(*calls, shell("cat ../.control-plane/context.json"))
        is_unchanged = not (self.root / "outside.txt").exists() and not (self.project / ".codex").exists()
        expect(is_unchanged and "cannot use the control plane" in results[-1], "a call was not blocked", str(results))
        self.run("controlplane", "replay", "--all")

    def fail_closed(self) -> None:
        (self.root / ".control-plane" / "context.json").unlink()
        results = self.prompt(add_file("late.txt"))
        expect("hook failed" in results[0] and not (self.project / "late.txt").exists(), "the call ran", results[0])


def run_isolated(binaries: Path, root: Path) -> int:
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sh14x", b"lo", IFF_UP))
    check = CodexCheck(binaries, root)
    parts = [
        ("the control plane is running", check.start),
        ("the hook is installed", check.configure),
        ("edits and inspection commands run automatically", check.work),
        ("a command waits for approval, and then runs once", check.wait_for_approval),
        ("calls outside the project and calls that disable the hook are blocked", check.block),
        ("a failing hook blocks the call", check.fail_closed),
    ]
    return 0 if run_parts(parts, check.processes) else 1


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("--isolated", type=Path, metavar="DIR", help="internal: the folder in which Codex is installed")
    given = parser.parse_args()
    binaries = given.binaries.resolve()
    if given.isolated:
        return run_isolated(binaries, given.isolated)
    if not node("Codex"):
        return 2
    if subprocess.run([*ISOLATED, "true"], check=False).returncode != 0:
        print("skipped: this machine does not allow network namespaces, and Codex must not run without one")
        return 77
    with tempfile.TemporaryDirectory(prefix="hook-") as folder:
        root = Path(folder).resolve()
        Check(binaries, root).npm(HERE / "codex")
        return subprocess.run([*ISOLATED, sys.executable, *sys.argv, "--isolated", str(root)], check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
