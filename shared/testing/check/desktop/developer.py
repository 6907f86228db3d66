"""A developer with a home directory and one project. Their agent uses the official MCP SDK, and starts the entries that
`init` wrote."""

import contextlib
import fcntl
import json
import os
import pty
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import ROOT, expect, run_parts
from tools import HERE, PARTS, WITHIN_S, Agent, Check


class Developer(Check):
    def __init__(self, binaries: Path, home: Path) -> None:
        super().__init__(binaries, home)
        self.pip(PARTS / "requirements.txt")
        if "CONTROL_PLANE_NATS_SERVER" not in self.env:
            self.env["CONTROL_PLANE_NATS_SERVER"] = self.run(str(ROOT / "deploy/get-nats-server")).strip()
        # An MCP client passes no XDG variable to its servers.
        self.env = {name: it for name, it in self.env.items() if not name.startswith("XDG_")} | {"HOME": str(home)}
        self.home = home
        self.root = self.project = home / "shop"
        (self.project / "src").mkdir(parents=True)
        self.log = home / "up.log"
        self.notifications = home / "notifications"
        self.notifications.touch()
        notifier = home / "bin/notify-send"
        notifier.parent.mkdir(exist_ok=True)
        notifier.write_text(f'#!/bin/sh\necho "$@" >>"{self.notifications}"\n')
        notifier.chmod(0o755)
        self.env["PATH"] = f"{notifier.parent}:{self.env['PATH']}"

    def add_server(self, name: str, *arguments: str) -> None:
        file = self.project / ".mcp.json"
        servers = json.loads(file.read_text())["mcpServers"] if file.exists() else {}
        words = [str(HERE / "desktop/shop.py"), name, *arguments]
        servers[name] = {"command": sys.executable, "args": words, "env": {"CALLS": str(self.home / f"{name}.calls")}}
        file.write_text(json.dumps({"mcpServers": servers}))

    def client(self, server: str, **variables: str) -> Agent:
        """Starts a server's entry, as a client with these variables would."""
        entry = json.loads((self.project / ".mcp.json").read_text())["mcpServers"][server]
        settings = [f"{name}={it}" for name, it in (variables | entry.get("env", {})).items()]
        return Agent(self, "env", *settings, entry["command"], *entry["args"])

    def call(self, server: str, tool: str = "stock") -> str:
        agent = self.client(server)
        text = agent.call(tool)["text"] if tool in agent.tools else f"the tools are {agent.tools}"
        agent.close()
        return str(text)

    def expect_stock(self, server: str) -> None:
        result = self.call(server)
        expect(result == "42 stock", f"`{server}` does not work", result)

    def launch(self, ready: str = "Press Ctrl-C to stop.", words: tuple[str, ...] = ()) -> None:
        self.terminal, device = pty.openpty()
        command = ["sh", "-c", 'exec "$@" <"$0"', os.ttyname(device), "controlplane", "up", "--listen", "127.0.0.1:0"]
        self.up = self.processes.start([*command, *words], self.log, cwd=self.root, env=self.env)
        self.processes.until(self.up, self.log, ready)

    def interrupt(self) -> None:
        self.up.send_signal(signal.SIGINT)
        expect(self.processes.wait(self.up, WITHIN_S) == 0, "`up` has failed", self.log.read_text())

    def pid(self) -> int:
        return int((self.project / ".control-plane/lock").read_text())

    def until(self, probe: Callable[[], Any], what: str) -> Any:
        deadline = time.monotonic() + WITHIN_S
        while not (found := probe()):
            expect(time.monotonic() < deadline, f"timed out waiting for {what}")
            time.sleep(0.1)
        return found

    def confirm_edit(self) -> None:
        [request] = self.until(lambda: self.command("status")["approvals"]["items"], "the edit's confirmation")
        self.run("controlplane", "approve", request["executionId"], "--yes")
        self.until(lambda: self.command("status")["project"]["state"] == "applied", "the edit")

    def expect_stopped(self, why: str) -> None:
        done = subprocess.run(["controlplane", "status"], cwd=self.root, env=self.env, capture_output=True, check=False)
        expect(done.returncode != 0, f"the control plane has started {why}", done.stdout.decode())

    def interrupt_background(self) -> None:
        os.kill(self.pid(), signal.SIGTERM)
        self.await_exit()

    def await_exit(self) -> None:
        def is_free() -> bool:
            with (self.project / ".control-plane/lock").open() as lock, contextlib.suppress(BlockingIOError):
                fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
                return True
            return False

        self.until(is_free, "the control plane to exit")

    def git(self, *words: str) -> str:
        return self.run("git", "-c", "user.name=Developer", "-c", "user.email=developer@example.com", *words)

    def play(self, parts: list[tuple[str, Callable[[], None]]]) -> int:
        try:
            return 0 if run_parts(parts, self.processes) else 1
        finally:
            # A control plane in the background is no child of this process.
            for file in self.home.glob("*/controlplane.yaml"):
                subprocess.run(
                    ["controlplane", "down"], cwd=file.parent, env=self.env, capture_output=True, check=False
                )
