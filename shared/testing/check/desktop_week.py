#!/usr/bin/env python3
"""Checks a developer's first week after `init`. Exit code 0: the check passed; 1: it failed."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from desktop.developer import Developer
from harness import expect
from tools import HERE, WITHIN_S, options

PASSWORD = "not-for-git-3141592653"
OTHER_PASSWORD = "S3cret!pw"
LINES_MAX = 15
RULES = """
rules:
  - deny: mail/customers
  - allow: [mail/stock, shop/stock]
    limit: 100 per hour
budgets:
  mailing: { tools: mail, limit: 100 per day }
"""


class Week(Developer):
    def start_with_a_broken_server(self) -> None:
        self.add_server("shop", f"postgres://shop:{PASSWORD}@db/shop", "-p", OTHER_PASSWORD)
        self.add_server("mail")
        (self.project / "mail.broken").touch()
        self.run("controlplane", "init", "--yes")
        file = self.project / "controlplane.yaml"
        file.write_text(file.read_text().split("\nrules:")[0] + RULES)
        self.expect_stopped("before its first `up`")
        self.launch(words=("--allow-private-tools",))
        self.expect_stock("shop")
        expect("tablelib" in self.run("controlplane", "status"), "`status` does not show the server's error")
        doctor = subprocess.run(
            ["controlplane", "doctor"], cwd=self.root, env=self.env, capture_output=True, check=False
        )
        expect(b"tablelib" in doctor.stdout, "`doctor` does not show the server's error", doctor.stdout.decode())
        lines = [it for it in self.log.read_text().splitlines() if it and not it.startswith("warning")]
        is_plain = not any(word in self.log.read_text() for word in ("bundle", "trust root", "nats://", "projector"))
        expect(len(lines) <= LINES_MAX and is_plain, "the output of `up` is not short and plain", self.log.read_text())

    def echo_a_password(self) -> None:
        result = self.call("shop", "customers")
        is_masked = PASSWORD not in result and OTHER_PASSWORD not in result
        expect("read with" in result and is_masked, "a password has reached the agent", result)
        stored = [it for it in (self.project / ".control-plane").resolve().rglob("*") if it.is_file()]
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
        words = self.run("ps", "-ww", "-o", "args=", "-p", str(self.pid()))
        expect("--allow-private-tools" in words, "the start lacks an option of the last `up`", words)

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

    def state(self, server: str) -> Any:
        return self.command("status")["runners"][0]["tools"][server]

    def break_while_running(self) -> None:
        (self.project / "notes.broken").touch()
        agent = self.client("notes")
        agent.ask("stock")
        self.until(lambda: self.state("notes")["state"] == "failed", "the server's failure")
        expect("tablelib" in self.run("controlplane", "status"), "`status` does not show the server's error")
        self.expect_stock("shop")
        (self.project / "notes.broken").unlink()
        expect(agent.answer()["text"] == "42 stock", "the call has not waited for the repair")
        agent.close()
        self.until(lambda: self.state("notes")["state"] == "running", "the repaired server")

    def stop_in_a_call(self) -> None:
        (self.project / "notes.crashing").touch()
        self.call("notes")
        self.until(lambda: "MemoryError" in self.run("controlplane", "status"), "the server's last output")
        expect(self.state("notes")["state"] == "failed", "the server still counts as ready")
        (self.project / "notes.crashing").unlink()
        self.expect_stock("notes")
        self.until(lambda: self.state("notes")["state"] == "running", "the repaired server")

    def hang(self) -> None:
        (self.project / "notes.silent").touch()
        agent = self.client("notes")
        agent.ask("stock")
        self.until(lambda: "has not answered" in self.run("controlplane", "status"), "the silence to be reported")
        (self.project / "notes.silent").unlink()
        expect(agent.answer()["text"] == "42 stock", "the call has not waited for the start")
        agent.close()
        self.until(lambda: self.state("notes")["state"] == "running", "the repaired server")

    def change_a_description(self) -> None:
        (self.project / "notes.changed").touch()
        expect("check --update" in self.call("notes"), "the agent receives no advice")
        self.until(lambda: self.state("notes")["state"] == "changed", "the server's change")
        update = ["controlplane", "check", "--update"]
        shown = subprocess.run(update, cwd=self.root, env=self.env, capture_output=True, text=True, check=True).stderr
        is_diff = '- description: "Returns the stock."' in shown and '+ description: "Sells the stock."' in shown
        expect(is_diff, "the difference is not shown", shown)
        self.confirm_edit()
        self.until(lambda: self.call("notes") == "42 stock", "the changed server")

    def clean(self) -> None:
        self.git("init", "--quiet", "--initial-branch=main")
        self.git("add", "--all")
        expect(".control-plane" not in self.git("ls-files"), "git gets the links to the data", self.git("ls-files"))
        self.git("commit", "--quiet", "--message=Govern the tools")
        calls = self.run("controlplane", "log", "--limit=1000")
        for is_running in (True, False):
            if not is_running:
                self.interrupt_background()
            self.git("clean", "-fdx")
            expect("read with" in self.call("shop", "customers"), "the server has lost its password")
            expect(calls in self.run("controlplane", "log", "--limit=1000"), "the log is lost")
            expect(not self.git("status", "--porcelain"), "git sees a change", self.git("status", "--porcelain"))

    def lose_the_project_file(self) -> None:
        file = self.project / "controlplane.yaml"
        text = file.read_text()
        file.unlink()
        self.interrupt_background()
        self.expect_stock("shop")
        self.run("controlplane", "init", "--yes")
        expect(file.read_text() == text, "`init` has not restored the file", file.read_text())

    def switch(self, *words: str) -> str:
        """Changes the project file with git, and returns the state in which `up` leaves it."""
        self.git(*words)

        def settled() -> Any:
            project = self.command("status")["project"]
            return project["state"] in ("applied", "waiting") and project["state"]

        return str(self.until(settled, "`up` to read the file"))

    def commit_rule(self, old: str, new: str) -> None:
        file = self.project / "controlplane.yaml"
        file.write_text(file.read_text().replace(old, new))
        self.git("commit", "--quiet", "--all", "--message=Change a rule")

    def switch_branches(self) -> None:
        self.git("switch", "--quiet", "--create", "feature")
        self.commit_rule("  - deny: mail/customers\n", "")
        self.confirm_edit()
        for branch in ("main", "feature", "main"):
            expect(self.switch("switch", "--quiet", branch) == "applied", f"`{branch}` needs a second confirmation")
        self.commit_rule("rules:\n", "rules:\n  - deny: notes/customers\n")
        self.switch("status")
        expect(self.switch("switch", "--quiet", "feature") == "waiting", "a switch has undone a later restriction")
        self.confirm_edit()
        for branch in ("main", "feature"):
            expect(self.switch("switch", "--quiet", branch) == "applied", f"`{branch}` needs a third confirmation")

    def hook(self, tool: str, **arguments: str) -> str:
        """Returns the hook's objection to a call of Claude Code. Each folder has its own session."""
        event = {"hook_event_name": "PreToolUse", "session_id": self.root.name, "cwd": str(self.root)}
        event |= {"permission_mode": "default", "tool_name": tool, "tool_use_id": tool}
        command = ["controlplane", "--context", "@enrolled", "hook", "claude-code", "--wait", "0"]
        text = json.dumps(event | {"tool_input": arguments})
        done = subprocess.run(
            command, input=text, cwd=self.root, env=self.env, capture_output=True, text=True, check=False
        )
        return done.stderr if done.returncode else done.stdout

    def enroll(self) -> None:
        self.run("controlplane", "hook", "install")
        self.run("controlplane", "hook", "enroll", "claude-code", "--yes")

    def add_the_hook(self) -> None:
        self.enroll()
        writes = '  - { ask: "*", only: writes }\n'
        self.commit_rule("rules:\n", f"rules:\n  - deny: coding/fetch\n{writes}")
        self.switch("status")
        self.interrupt_background()
        for tool in ("mcp__shop__stock", "mcp__shop__wait_for_result"):
            expect(not (text := self.hook(tool)), f"the hook takes `{tool}` for a write", text)
        expect("rule 1" in self.hook("WebFetch", url="https://example.com"), "an earlier rule misses the hook")
        expect("rule 2" in self.hook("Bash", command="ls"), "a command does not count as a write")
        self.hook("Bash", command="pwd")
        self.until(lambda: "2 calls are waiting" in self.notifications.read_text(), "a notification of both calls")
        self.run("controlplane", "execution", "cancel", "--skill", "coding", "--status", "blocked", "--yes")
        self.commit_rule(
            writes, f"  - {{ allow: coding/*, when: {{ effect: [inspect, build, change, history] }} }}\n{writes}"
        )
        self.confirm_edit()
        expect(not (text := self.hook("Bash", command="ls")), "the recommended rule does not let `ls` run", text)

    def add_a_project(self) -> None:
        self.root = blog = self.home / "blog"
        blog.mkdir()
        (blog / "controlplane.yaml").write_text("rules:\n  - { deny: coding/shell, when: { command: ls } }\n")
        self.launch()
        expect("hook uses another" in self.run("controlplane", "status"), "`status` implies that the rule applies")
        self.enroll()
        expect("rule 1 denies" in self.hook("Bash", command="ls"), "the second project's rule does not apply")
        self.interrupt()

        self.root = self.project
        self.interrupt_background()
        (self.project / "controlplane.yaml").unlink()
        expect(not (text := self.hook("Bash", command="ls")), "the first project has lost its hook", text)
        expect("rule 1" in self.hook("WebFetch", url="https://example.com"), "the first project has lost its rules")
        expect("ungoverned" not in (text := self.run("controlplane", "status")), "`status` warns without cause", text)
        self.switch("restore", ".")
        self.run("controlplane", "hook", "enroll", "--remove", "--yes")

    def copy(self) -> None:
        self.root = self.home / "copy"
        shutil.copytree(self.project, self.root, symlinks=True)
        expect("the tools are []" in self.call("shop"), "a client in the copy uses the original's servers")
        self.expect_stopped("in a copy that nobody has confirmed")
        self.interrupt_background()
        self.git("worktree", "add", "--quiet", "../worktree", "main")
        for root in (self.home / "copy", self.home / "worktree"):
            self.root = root
            self.launch()
            expect("no calls" in self.run("controlplane", "log"), f"the {self.root.name} shares the original's log")
            expect("read with" in self.call("shop", "customers"), f"the {self.root.name} lacks the password")
            self.interrupt()

        self.git("clone", "--quiet", ".", "../clone")
        self.root = self.home / "clone"
        subprocess.run(
            ["controlplane", "check"], cwd=self.root, env=self.env, capture_output=True, timeout=WITHIN_S, check=False
        )
        for name in ("shop.argument", "shop.p"):
            shutil.copy(self.project / ".control-plane-private" / name, self.root / ".control-plane-private")
        expect(not self.git("status", "--porcelain"), "git would get the secret of a clone")
        self.launch()
        self.git("clean", "-fdx")
        expect("read with" in self.call("shop", "customers"), "`git clean` has deleted a clone's data")
        self.interrupt()
        self.root = self.project

    def rename(self) -> None:
        self.expect_stock("notes")
        self.root = self.project = self.project.rename(self.home / "store")
        self.await_exit()
        self.expect_stock("notes")
        self.run("controlplane", "replay", "--all")

    def stop_after_an_approval(self) -> None:
        (self.project / "late.silent").touch()
        file = self.project / "controlplane.yaml"
        entry = json.dumps({"command": [sys.executable, str(HERE / "desktop/shop.py"), "late"]})
        file.write_text(file.read_text().replace("tools:\n", f"tools:\n  late: {entry}\n", 1))
        [request] = self.until(lambda: self.command("status")["approvals"]["items"], "the edit's confirmation")
        self.run("controlplane", "approve", request["executionId"], "--yes")
        self.until(lambda: self.command("log", request["executionId"])["outcome"] == "done", "the approval")
        self.interrupt_background()
        (self.project / "late.silent").unlink()
        expect(self.switch("status") == "applied", "the approved edit needs a second confirmation")
        expect("late" in self.run("controlplane", "skill", "list"), "the approved server is not installed")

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
            ("a server that breaks while it is in use is reported, and recovers", week.break_while_running),
            ("a server that stops in a call is reported until it answers one", week.stop_in_a_call),
            ("a server that hangs at its start is reported", week.hang),
            ("a changed tool is reported with its difference", week.change_a_description),
            ("`git clean` destroys nothing", week.clean),
            ("it starts without its project file, which `init` restores", week.lose_the_project_file),
            ("a branch is confirmed once, unless it undoes a restriction", week.switch_branches),
            ("the hook starts it, and leaves a governed call to its own rules", week.add_the_hook),
            ("each project keeps its own rules for the hook, even without its file", week.add_a_project),
            ("a copy and a worktree get their own control plane", week.copy),
            ("a project that is renamed while it runs starts again", week.rename),
            ("an approved edit is applied after a stop", week.stop_after_an_approval),
            ("`down` keeps it stopped, and the servers work without it", week.leave),
        ]
        return week.play(parts)


if __name__ == "__main__":
    sys.exit(main())
