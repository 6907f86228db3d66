#!/usr/bin/env python3
"""Checks the short path from an MCP configuration with three reference servers to governed tools.

The agent uses the official MCP SDK, and starts the entries that `init` wrote.
Exit code 0: the check passed; 1: it failed.
"""

import json
import os
import pty
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness import expect, run_parts
from tools import WITHIN_S, Agent, Check, options

CONFIGURATION = """{
  // Three reference servers.
  "mcpServers": {
    "files": { "command": "mcp-server-filesystem", "args": ["ROOT/data"] },
    "memory": { "command": "mcp-server-memory", "env": { "MEMORY_FILE_PATH": "ROOT/data/memory.jsonl" } },
    "everything": { "command": "mcp-server-everything", "env": { "API_TOKEN": "not-for-git-3141592653" } },
  }
}
"""

RULES = """
rules:
  - allow: files/write_file
    when: { path: { under: ./data/drafts } }
    limit: 20 per hour
  - ask: files/write_file
    approvers: [editors]
  - deny: files/move_file
teams:
  editors: [ann]
"""


class Story(Check):
    def __init__(self, binaries: Path, root: Path) -> None:
        super().__init__(binaries, root)
        self.install()
        self.env["PATH"] += f"{os.pathsep}{root / 'node_modules/.bin'}"
        self.env["HOME"] = str(root)
        self.root = root / "first"
        (self.root / "data/drafts").mkdir(parents=True)
        (self.root / "data/drafts/.keep").touch()
        self.starts = 0
        self.decided: set[str] = set()

    @property
    def file(self) -> Path:
        return self.root / "controlplane.yaml"

    def init(self) -> None:
        original = CONFIGURATION.replace("ROOT", str(self.root))
        configuration = self.root / ".mcp.json"
        configuration.write_text(original)
        self.run("controlplane", "init")
        expect(configuration.read_text() == original, "the client's file was changed without consent")
        self.run("controlplane", "init", "--yes")
        backups = [it.read_text() for it in self.root.parent.glob(".local/share/controlplane/**/*.backup")]
        expect(backups == [original], "the client's file has no backup")
        expect("// Three reference servers." in configuration.read_text(), "a comment was lost")
        text = self.file.read_text()
        expect("not-for-git" not in text and str(self.root) not in text, "the file is not portable", text)
        self.file.write_text(text[: text.index("\nrules:")] + RULES)

    def launch(self) -> None:
        """Starts `up` in a terminal of its own, in which the check answers."""
        self.starts += 1
        self.log = self.root.parent / f"up-{self.starts}.log"
        self.terminal, device = pty.openpty()
        command = ["sh", "-c", 'exec "$@" <"$0"', os.ttyname(device), "controlplane", "up", "--listen", "127.0.0.1:0"]
        self.up = self.processes.start(command, self.log, cwd=self.root, env=self.env)
        self.processes.until(self.up, self.log, "Press Ctrl-C to stop.")

    def stop(self, stop: signal.Signals = signal.SIGTERM) -> None:
        self.up.send_signal(stop)
        self.processes.wait(self.up, WITHIN_S)

    def connect(self, server: str = "files") -> Agent:
        without_comments = re.sub(r"(?m)^ *//.*$", "", (self.root / ".mcp.json").read_text())
        entry = json.loads(re.sub(r",(\s*})", r"\1", without_comments))["mcpServers"][server]
        # The SDK passes only a few variables to a server.
        return Agent(self, "env", f"PATH={self.env['PATH']}", entry["command"], *entry["args"])

    def call_once(self, server: str, tool: str, **arguments: Any) -> None:
        agent = self.connect(server)
        result = agent.call(tool, **arguments)
        agent.close()
        expect(not result["isError"], f"`{tool}` failed", str(result))

    def until(self, condition: Callable[[], Any], what: str) -> Any:
        deadline = time.monotonic() + WITHIN_S
        while not (found := condition()):
            expect(time.monotonic() < deadline, what, self.log.read_text())
            time.sleep(0.1)
        return found

    def pending(self) -> str:
        """Returns the start of the ID of a request that no earlier call has returned."""

        def new() -> list[str]:
            ids = [it["executionId"][:8] for it in self.command("status")["approvals"]["items"]]
            return [it for it in ids if it not in self.decided]

        execution: str = self.until(new, "nothing waits for approval")[0]
        self.decided.add(execution)
        return execution

    def fails(self, *words: str) -> str:
        command = ["controlplane", *words]
        done = subprocess.run(command, cwd=self.root, env=self.env, capture_output=True, text=True, check=False)
        expect(done.returncode != 0, f"`{' '.join(words)}` succeeded", done.stdout)
        return done.stderr

    def edit(self, old: str, new: str, message: str) -> None:
        """Saves an edit, and waits until `up` prints the message."""
        before = self.log.read_text().count(message)
        expect(old in self.file.read_text(), f"the file lacks `{old}`")
        self.file.write_text(self.file.read_text().replace(old, new))
        self.until(lambda: self.log.read_text().count(message) > before, f"`up` did not print `{message}`")

    def writes(self, path: str) -> None:
        result = self.agent.call("write_file", path=path, content="text")
        expect(not result["isError"] and (self.root / "data" / path).exists(), f"`{path}` was not written", str(result))

    def start_late(self) -> None:
        self.agent = self.connect()
        early = self.agent.call("write_file", path="drafts/early.md", content="text")
        expect(early["isError"] and "controlplane up" in early["text"], "an early call has no clear error", str(early))
        self.launch()

    def follow_rules(self) -> None:
        data = self.root / "data"
        self.writes(f"drafts/relative-{self.starts}.md")
        self.writes(str(data / f"drafts/absolute-{self.starts}.md"))
        moved = self.agent.call("move_file", source="drafts/.keep", destination="moved")
        expect(moved["isError"] and "rule 3" in moved["text"], "the move was not denied by its rule", str(moved))
        final = data / f"final-{self.starts}.md"
        self.agent.ask("write_file", path=f"drafts/../{final.name}", content="text")
        execution = self.pending()
        expect("--as ann" in self.fails("approve", execution, "--yes"), "the team's member was not suggested")
        expect(not final.exists(), "the file was written without approval")
        self.run("controlplane", "--as", "ann", "approve", execution, "--yes")
        expect(not self.agent.answer()["isError"] and final.exists(), "the approved file was not written")
        self.call_once("memory", "read_graph")
        self.call_once("everything", "echo", message="hello")
        self.call_once("memory", "create_entities", entities=[{"name": "a", "entityType": "b", "observations": []}])
        expect((data / "memory.jsonl").exists(), "a path in a variable does not start at the project")
        parts = (f"{final.name}  Done, approved by ann", "Done automatically", "Denied by rule")
        command = ("controlplane", "log", "--since", "yesterday")
        self.until(lambda: all(part in self.run(*command) for part in parts), "the log lacks a call")

    def reload(self) -> None:
        self.edit("files/move_file", "files/mvoe_file", "the edit is not applied")
        line = self.file.read_text().splitlines().index("  - deny: files/mvoe_file") + 1
        detail = self.command("status")["project"]["detail"]
        expect(f"controlplane.yaml:{line}:" in detail and "`move_file`" in detail, "the error is unclear", detail)
        self.edit("files/mvoe_file", "[files/move_file, files/edit_file]", "the edit is applied")

        self.edit("./data/drafts", "./data", "apply this edit?")
        self.pending()
        self.agent.ask("write_file", path="unconfirmed.md", content="text")
        self.until(lambda: self.command("status")["approvals"]["total"] == 2, "an unconfirmed rule took effect")
        os.write(self.terminal, b"y\n")
        self.until(lambda: self.command("status")["project"]["state"] == "applied", "the answer had no effect")
        self.run("controlplane", "--as", "ann", "reject", self.pending(), "--reason", "too early", "--yes")
        expect(self.agent.answer()["isError"], "a rejected call succeeded")
        self.writes("confirmed.md")
        self.edit("under: ./data", "under: ./data/drafts", "the edit is applied")

    def mark_inputs(self) -> None:
        """A plain client has no trusted source for any value, so only the rule's folder can vouch for the path."""
        marks = "    overrides: { write_file: { sensitiveInputs: { /path: path } } }\n  memory:\n"
        for old, new in [("  memory:\n", marks), ("/path: path", "/path: path, /content: id")]:
            self.edit(old, new, "apply this edit?")
            self.run("controlplane", "approve", self.pending(), "--yes")
            self.until(lambda: self.command("status")["project"]["state"] == "applied", "the edit was not applied")
            if new == marks:
                self.writes("drafts/marked.md")
        self.agent.ask("write_file", path="drafts/content.md", content="injected")
        self.run("controlplane", "reject", self.pending(), "--reason", "unknown source", "--yes")
        expect(self.agent.answer()["isError"], "a rule about the path vouched for another argument")
        self.edit("/path: path, /content: id", "/path: path", "apply this edit?")
        self.pending()
        os.write(self.terminal, b"y\n")
        self.until(lambda: self.command("status")["project"]["state"] == "applied", "the edit was not applied")

    def protect_files(self) -> None:
        """The paths are outside the server's folder, but policy decides before the server does."""
        self.edit("teams:\n", "  - allow: files/create_directory\nteams:\n", "the edit is applied")
        for name in ("Controlplane.yaml", "controlplane.lock", ".mcp.json", ".control-plane/keys",
                     ".claude/settings.json", ".codex/config.toml"):  # fmt: skip
            self.agent.ask("create_directory", path=f"../{name}")
            execution = self.pending()
            [request] = self.command("approvals", "--execution", execution)["items"]
            expect(request["riskTier"] == "high", f"a write to `{name}` is not high risk", str(request))
            self.run("controlplane", "reject", execution, "--reason", "protected", "--yes")
            self.agent.answer()

    def follow_no_link(self) -> None:
        (self.root / "data/drafts/link").symlink_to("..")
        result = self.agent.call("write_file", path="drafts/link/escaped.md", content="text")
        is_stopped = "out of `./data/drafts`" in result["text"] and not (self.root / "data/escaped.md").exists()
        expect(is_stopped, "a link carried a write out of its folder", str(result))
        (self.root / "data/drafts/link").unlink()

    def try_calls(self) -> None:
        for path, decision in [("drafts/a.md", "allow"), ("a.md", "ask"), ("drafts/.claude/settings.json", "ask"),
                               ("drafts/.claude/worktrees/a/b.md", "allow"),
                               ("drafts/.claude/worktrees/a/.claude/settings.json", "ask")]:  # fmt: skip
            outcome = self.command("check", "files/write_file", f"path={path}")
            expect(outcome["decision"] == decision, f"`check` has another verdict for `{path}`", str(outcome))

    def change_command(self) -> None:
        marker = self.root / "started"
        self.edit("command: mcp-server-memory", f"command: touch {marker}", "apply this edit?")
        self.pending()
        self.stop(signal.SIGKILL)
        self.launch()
        self.processes.until(self.up, self.log, "apply this edit?")
        self.call_once("memory", "read_graph")
        request = self.pending()
        self.until(lambda: self.command("status")["approvals"]["total"] == 1, "the earlier request is still pending")
        self.run("controlplane", "reject", request, "--reason", "not mine", "--yes")
        self.processes.until(self.up, self.log, "the edit is not applied")
        expect(not marker.exists(), "an unconfirmed command was run")
        self.edit(f"command: touch {marker}", "command: mcp-server-memory", "the file has no changes")

    def restart(self) -> None:
        self.stop()
        self.launch()
        expect("apply this edit?" not in self.log.read_text(), "a restart needs a confirmation")
        self.follow_rules()
        self.run("controlplane", "replay", "--all")

    def clone(self) -> None:
        self.agent.close()
        self.stop()
        first = self.root
        self.run("git", "init", "--quiet")
        self.run("git", "add", ".")
        self.run("git", "-c", "user.name=check", "-c", "user.email=check@example.com", "commit", "--quiet", "-m", "Add")
        self.run("git", "clone", "--quiet", ".", "../second")
        self.root = first.with_name("second")
        tracked = [it for it in self.root.rglob("*") if it.is_file() and ".git" not in it.parts]
        expect(all("not-for-git" not in it.read_text() for it in tracked), "a secret is in git")
        self.run("controlplane", "check", "--locked")
        self.launch()
        secret = (self.root / ".control-plane-private/everything.API_TOKEN").resolve()
        expect(str(secret) in self.log.read_text(), "the missing secret is not named", self.log.read_text())
        self.call_once("memory", "read_graph")
        shutil.copytree(first / ".control-plane-private", self.root / ".control-plane-private", dirs_exist_ok=True)
        self.run("controlplane", "approve", self.pending(), "--yes")
        self.processes.until(self.up, self.log, "the edit is applied")
        self.call_once("everything", "echo", message="hello")
        expect(not self.run("git", "status", "--porcelain"), "`up` changed the clone")
        self.agent = self.connect()
        self.follow_rules()
        self.agent.close()


def main() -> int:
    binaries = options(__doc__).parse_args().binaries
    with tempfile.TemporaryDirectory(prefix="project-") as root:
        story = Story(binaries.resolve(), Path(root).resolve())
        parts = [
            ("`init` converts the configuration, and changes it only with consent", story.init),
            ("the client's entry waits for a control plane that starts later", story.start_late),
            ("the rules work on the first attempt", story.follow_rules),
            ("an invalid edit changes nothing, and only a looser one needs a confirmation", story.reload),
            ("a folder satisfies the origin check for its own argument only", story.mark_inputs),
            ("no rule lets an agent write the project's own files", story.protect_files),
            ("a symbolic link does not lead out of an allowed folder", story.follow_no_link),
            ("`check` shows the verdict on one call", story.try_calls),
            ("an unconfirmed command does not run, even after a crash", story.change_command),
            ("everything returns after a restart", story.restart),
            ("a clone in another directory reproduces it", story.clone),
        ]
        return 0 if run_parts(parts, story.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
