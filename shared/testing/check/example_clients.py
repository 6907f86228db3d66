#!/usr/bin/env python3
"""Runs the scripts in deploy/demo/clients, and the commands in the client and adoption guides in shared/docs.

Starts `controlplane up` on free ports in a temporary directory, and installs the scripts' dependencies there at the
versions and hashes pinned here. Each guide's `sh` blocks run in order in one shell. A `text` block lists lines that the
preceding `sh` block must print, in order, with `…` as a wildcard. `shell` blocks are for the reader and are not run.
Stops only the processes that it started. Exit code 0: all checks passed; 1: a check failed.
"""

import argparse
import json
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

from dependencies import install_node, install_python
from harness import (
    BINARIES,
    DEBUG_BUILD,
    ROOT,
    WITHIN_S,
    Failed,
    Processes,
    blocks_of,
    environment,
    expect,
    missing_of,
    node,
    run_parts,
)

CLIENTS = ROOT / "deploy" / "demo" / "clients"
GUIDES = ROOT / "shared" / "docs" / "guides"
PAGES = [GUIDES / "clients.md", GUIDES / "adoption.md"]


class Check:
    def __init__(self, binaries: Path, root: Path) -> None:
        self.root = root
        self.binaries = binaries
        self.processes = Processes()
        self.env = environment(binaries, root) | {
            "PYTHONPATH": str(root / "python"),
            "PYTHONDONTWRITEBYTECODE": "1",
        }

    def run(self, command: list[str], **env: str) -> str:
        try:
            done = subprocess.run(
                command, cwd=self.root, env=self.env | env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                timeout=WITHIN_S, check=False,
            )  # fmt: skip
        except subprocess.TimeoutExpired:
            logs = "".join(f"{log.name}:\n{log.read_text()}" for log in sorted(self.root.glob("*.log")))
            raise Failed(f"{' '.join(map(str, command))} timed out after {WITHIN_S} s\n{logs}") from None
        said = done.stdout + done.stderr
        expect(done.returncode == 0, f"{' '.join(map(str, command))} exited with code {done.returncode}", said)
        return done.stdout

    def start(self) -> None:
        for name in BINARIES:
            expect((self.binaries / name).is_file(), f"no `{name}` in {self.binaries}: cargo build --workspace --bins")
        # The guides' commands run in a directory that contains `deploy`, and `up` creates `.control-plane` there.
        (self.root / "deploy").symlink_to(ROOT / "deploy")
        log = self.root / "up.log"
        command = ["controlplane", "up", "--listen", "127.0.0.1:0"]
        up = self.processes.start(command, log, cwd=self.root, env=self.env)
        self.install()
        self.processes.until(up, log, "Press Ctrl-C to stop.")
        self.context = json.loads((self.root / ".control-plane" / "context.json").read_text())
        self.submitter = self.context["identities"]["submitter"]
        broker = self.submitter["broker"]
        self.asks = {
            "CONTROL_PLANE_URL": self.context["url"],
            "CONTROL_PLANE_TOKEN": self.submitter["token"],
            "CONTROL_PLANE_NATS_URL": self.context["natsUrl"],
            "CONTROL_PLANE_NATS_USER": broker["user"],
            "CONTROL_PLANE_NATS_PASSWORD_FILE": broker["passwordFile"],
        }

    def install(self) -> None:
        install_python(CLIENTS / "requirements.txt", self.root / "python")
        self.node = node()
        if self.node:
            install_node(CLIENTS, self.root)
            for script in CLIENTS.glob("*.mjs"):
                shutil.copy(script, self.root)

    def client(self, name: str, *arguments: str) -> str:
        if name.endswith(".mjs"):
            return self.run(["node", name, *arguments], **self.asks)
        return self.run([sys.executable, str(CLIENTS / name), *arguments], **self.asks)

    def scripts(self, stem: str) -> list[str]:
        return [f"{stem}.py", *([f"{stem}.mjs"] if self.node else [])]

    def query(self, path: str, token: str, body: bytes | None = None) -> Any:
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        request = urllib.request.Request(self.context["url"] + path, body, headers)
        with urllib.request.urlopen(request, timeout=30) as answer:
            return json.load(answer)

    def executions(self, text: str) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = self.query(f"/v1/executions?text={text}", self.submitter["token"])["items"]
        return found

    def lets_in(self, token: str) -> bool:
        """Returns True if the token authenticates both queries and commands. The test command itself is rejected."""
        tries = [("/v1/executions", None), ("/v1/plan.compile", b"{}")]
        return all(self.status(path, token, body) != 401 for path, body in tries)

    def status(self, path: str, token: str, body: bytes | None) -> int:
        try:
            self.query(path, token, body)
        except urllib.error.HTTPError as refused:
            return refused.code
        return 200

    def ended(self, execution: str) -> str:
        """Watches an execution until it finishes and returns the output."""
        return self.run(["controlplane", "execution", "watch", execution])

    # Checks

    def submits(self) -> None:
        for name in self.scripts("submit"):
            output = self.client(name)
            head, found, trace = output.partition("\ntrace ")
            expect(found and "\nstatus completed" in head, f"{name} did not reach status `completed`", output)
            expect("event controlPlane.execution.completed" in head, f"{name} missed the completion event", output)
            expect("\ngave say {" in head, f"{name} did not read the result", output)
            expect(json.loads(trace)["entries"], f"{name} received an empty trace", output)

    def events_over_http(self) -> None:
        """Checks that an event sent twice, in both modes and from both languages, creates only one execution."""
        outputs = "".join(self.client(name, "order-http") for name in self.scripts("events_http"))
        named = re.findall(r"execution (\S+)", outputs)
        expect(len(named) == 4 * len(self.scripts("events_http")), "not every event received a response", outputs)
        expect(len(set(named)) == 1, "the same event created more than one execution", outputs)
        self.is_one("order-http")

    def events_over_nats(self) -> None:
        outputs = "".join(self.client(name, "order-nats") for name in self.scripts("events_nats"))
        sent = 4 * len(self.scripts("events_nats"))
        expect(outputs.count(" is kept in ") == sent, "not every event was acknowledged", outputs)
        self.until(lambda: self.executions("order-nats"), "an inbox event was not processed")
        self.is_one("order-nats")
        refused = self.run(["controlplane", "inbox", "refused"])
        expect("no rejected messages" in refused, "the inbox rejected a message", refused)

    def still_one(self) -> None:
        """Counts the executions again, now that every inbox message has had time to be processed."""
        for text in ("order-http", "order-nats"):
            self.is_one(text)

    def is_one(self, text: str) -> None:
        found = self.executions(text)
        expect(len(found) == 1, f"`{text}` has {len(found)} executions, expected 1", json.dumps(found, indent=2))
        told = self.ended(found[0]["executionId"])
        expect("execution.completed" in told, f"`{text}` did not complete", told)

    def until(self, holds: Callable[[], object], otherwise: str) -> None:
        deadline = time.monotonic() + WITHIN_S
        while not holds():
            expect(time.monotonic() < deadline, f"{otherwise} within {WITHIN_S} s")
            time.sleep(0.1)

    def outside_planner(self) -> None:
        added = self.run(["controlplane", "--json", "user", "add", "planner-1", "--role", "planner", "--type", "agent"])
        token = json.loads(added)["token"]
        # Services reload the principals file within a second.
        self.until(lambda: self.lets_in(token), "the new user could not authenticate")
        # The first intent is submitted before the planner starts, and the second while it is listening.
        before = self.submit("Nobody has a playbook for this")
        log = self.root / "planner.log"
        env = self.env | self.asks | {"CONTROL_PLANE_TOKEN": token}
        planner = self.processes.start([sys.executable, str(CLIENTS / "planner.py")], log, env=env)
        self.processes.until(planner, log, "ready")
        for execution in (before, self.submit("Nor for that")):
            told = self.ended(execution)
            said = told + log.read_text()
            expect("execution.completed" in told, "the external planner's plan was not executed", said)
            expect("by planner-1" in told, "the plan was not created by the external planner", told)

    def submit(self, text: str) -> str:
        return str(json.loads(self.run(["controlplane", "--json", "intent", "submit", text]))["executionId"])

    def pages(self) -> None:
        for page in PAGES:
            self.run_page(page, self.root / f"{page.stem}.log")

    def run_page(self, page: Path, log: Path) -> None:
        """Runs a page in one shell, as a reader would. A marker separates each block's output."""
        mark = secrets.token_hex(8)
        blocks = blocks_of(page)
        script = "set -eu\n" + "".join(f"{commands}echo {mark}\n" for _, commands, _ in blocks)
        shell = self.processes.start(["bash", "-c", script], log, cwd=self.root, env=self.env)
        try:
            code = self.processes.wait(shell, WITHIN_S)
        except subprocess.TimeoutExpired:
            raise Failed(f"{page.name} timed out after {WITHIN_S} s\n{log.read_text()}") from None
        outputs = log.read_text().split(f"{mark}\n")
        for (place, commands, wanted), output in zip(blocks, outputs, strict=False):
            missing = missing_of(wanted, output)
            expect(missing is None, f"{place}: expected line was not printed: {missing}", commands + "\n" + output)
        expect(code == 0, f"{blocks[min(len(outputs), len(blocks)) - 1][0]} failed", outputs[-1])


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD,
        help="directory of the `controlplane` and service binaries (default: target/debug)")  # fmt: skip
    options = parser.parse_args()
    options.binaries = options.binaries.resolve()
    return options


def main() -> int:
    options = arguments()
    with tempfile.TemporaryDirectory(prefix="clients-") as root:
        check = Check(options.binaries, Path(root).resolve())
        parts: list[tuple[str, Callable[[], None]]] = [
            ("the control plane is running", check.start),
            ("scripts submit an intent, follow its execution and print the trace", check.submits),
            ("the same CloudEvent over HTTP creates one execution", check.events_over_http),
            ("the same CloudEvent in the inbox creates one execution", check.events_over_nats),
            ("an external planner's drafts are executed", check.outside_planner),
            ("the guides' commands work as documented", check.pages),
            ("each event still has one execution", check.still_one),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
