#!/usr/bin/env python3
"""Checks a developer's first week after `init`. The agent uses the official MCP SDK, and starts the entries that `init`
wrote. Exit code 0: the check passed; 1: it failed.
"""

import contextlib
import fcntl
import json
import os
import pty
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness import ROOT, expect, run_parts
from tools import HERE, PARTS, WITHIN_S, Agent, Check, options

PASSWORD = "not-for-git-3141592653"
RULES = """
rules:
  - deny: mail/customers
  - allow: [mail/stock, shop/stock]
    limit: 100 per hour
budgets:
  mailing: { tools: mail, limit: 100 per day }
"""


class Week(Check):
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

    def add_server(self, name: str, *arguments: str) -> None:
        file = self.project / ".mcp.json"
        servers = json.loads(file.read_text())["mcpServers"] if file.exists() else {}
        words = [str(HERE / "desktop/shop.py"), name, *arguments]
        servers[name] = {"command": sys.executable, "args": words, "env": {"CALLS": str(self.home / f"{name}.calls")}}
        file.write_text(json.dumps({"mcpServers": servers}))

    def call(self, server: str, tool: str = "stock") -> str:
        entry = json.loads((self.project / ".mcp.json").read_text())["mcpServers"][server]
        variables = [f"{name}={it}" for name, it in entry.get("env", {}).items()]
        agent = Agent(self, "env", *variables, entry["command"], *entry["args"])
        text = agent.call(tool)["text"] if tool in agent.tools else f"the tools are {agent.tools}"
        agent.close()
        return str(text)

    def expect_stock(self, server: str) -> None:
        result = self.call(server)
        expect(result == "42 stock", f"`{server}` does not work", result)

    def launch(self, ready: str = "Press Ctrl-C to stop.") -> None:
        self.terminal, device = pty.openpty()
        command = ["sh", "-c", 'exec "$@" <"$0"', os.ttyname(device), "controlplane", "up", "--listen", "127.0.0.1:0"]
        self.up = self.processes.start(command, self.log, cwd=self.root, env=self.env)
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

    def start_with_a_broken_server(self) -> None:
        self.add_server("shop", f"postgres://shop:{PASSWORD}@db/shop")
        self.add_server("mail")
        (self.project / "mail.broken").touch()
        self.run("controlplane", "init", "--yes")
        file = self.project / "controlplane.yaml"
        file.write_text(file.read_text().split("\nrules:")[0] + RULES)
        self.expect_stopped("before its first `up`")
        self.launch()
        self.expect_stock("shop")
        expect("tablelib" in self.run("controlplane", "status"), "`status` does not show the server's error")

    def echo_a_password(self) -> None:
        result = self.call("shop", "customers")
        expect("read with" in result and PASSWORD not in result, "the password has reached the agent", result)
        stored = [it for it in (self.project / ".control-plane").rglob("*") if it.is_file()]
        expect(all(PASSWORD.encode() not in it.read_bytes() for it in stored), "the password is stored")

    def reboot(self) -> None:
        self.interrupt()
        (self.project / "shop.upgraded").touch()
        self.root = self.project / "src"
        with ThreadPoolExecutor() as clients:
            list(clients.map(self.expect_stock, ["shop"] * 3))
        status = self.command("status")
        is_as_before = status["approvals"]["total"] == 0 and "tablelib" in status["project"]["detail"]
        expect(is_as_before, "the broken server needs a confirmation, or is forgotten", json.dumps(status))

    def repair(self) -> None:
        (self.project / "mail.broken").unlink()
        self.run("controlplane", "check")
        self.confirm_edit()
        self.until(lambda: self.call("mail") == "42 stock", "the repaired server")
        self.call("mail", "customers")
        expect("customers" not in (self.home / "mail.calls").read_text(), "the repaired server's rule does not apply")

    def follow(self) -> None:
        pid = self.pid()
        self.launch("attached")
        self.interrupt()
        self.expect_stock("shop")
        expect(self.pid() == pid, "`up` has stopped the control plane")

    def add_a_server(self) -> None:
        self.root = self.project
        self.add_server("notes")
        expect("`notes` in .mcp.json" in self.run("controlplane", "status"), "the new server is not reported")
        self.run("controlplane", "init", "--yes")
        self.confirm_edit()
        self.until(lambda: self.call("notes") == "42 stock", "the new server")

    def crash(self) -> None:
        pid = self.pid()
        os.kill(pid, signal.SIGKILL)
        self.await_exit()
        self.run("controlplane", "log")
        expect(self.pid() != pid, "the command has not started the control plane")
        self.expect_stock("shop")
        self.run("controlplane", "replay", "--all")

    def copy(self) -> None:
        self.interrupt_background()
        self.root = self.home / "clone"
        shutil.copytree(self.project, self.root)
        self.expect_stopped("in a copy that nobody has confirmed")
        private = self.root / ".control-plane-private"
        for command in (["controlplane", "init"], ["controlplane", "check"]):
            shutil.rmtree(private)
            subprocess.run(command, cwd=self.root, env=self.env, capture_output=True, timeout=WITHIN_S, check=False)
            expect((private / ".gitignore").exists(), f"git would get the secret that `{command[1]}` requests")
        self.root = self.project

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

    def rename(self) -> None:
        self.expect_stock("notes")
        self.root = self.project = self.project.rename(self.home / "store")
        self.await_exit()
        self.expect_stock("notes")
        self.run("controlplane", "replay", "--all")

    def leave(self) -> None:
        expect(self.command("down")["wasRunning"], "`down` has found no control plane")
        self.expect_stopped("after `down`")
        expect("the tools are []" in self.call("shop"), "a client has started it after `down`")
        self.run("controlplane", "init", "--undo", "--yes")
        expect(PASSWORD in self.call("shop", "customers"), "the client does not use its server directly")


def main() -> int:
    binaries = options(__doc__).parse_args().binaries
    with tempfile.TemporaryDirectory(prefix="week-") as home:
        week = Week(binaries.resolve(), Path(home).resolve())
        parts = [
            ("a broken server does not stop the first start", week.start_with_a_broken_server),
            ("a password in an argument is masked", week.echo_a_password),
            ("after a reboot and an upgrade, clients in a subfolder start it", week.reboot),
            ("the repaired server gets its rules", week.repair),
            ("`up` attaches", week.follow),
            ("a new server is reported, and then governed", week.add_a_server),
            ("a command starts it after `kill -9`", week.crash),
            ("a copy does not start", week.copy),
            ("a project that is renamed while it runs starts again", week.rename),
            ("`down` keeps it stopped, and the servers work without it", week.leave),
        ]
        try:
            return 0 if run_parts(parts, week.processes) else 1
        finally:
            # A control plane in the background is no child of this process.
            for root in (week.project, week.home / "clone"):
                with contextlib.suppress(OSError):
                    subprocess.run(["controlplane", "down"], cwd=root, env=week.env, capture_output=True, check=False)


if __name__ == "__main__":
    sys.exit(main())
