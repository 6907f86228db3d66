"""What a developer does with one agent, and what must happen."""

import json
import re
import subprocess
import time
import uuid
from collections.abc import Callable
from typing import Any

from approver import Approver
from coding_agents.agents import Agent, ClaudeCode, Codex, Copilot
from harness import WITHIN_S, expect
from tools import Check

Parts = list[tuple[str, Callable[[], bool | None]]]


class Scenario:
    def __init__(self, check: Check, agent: Agent) -> None:
        self.check = check
        self.agent = agent

    def parts(self) -> Parts:
        return [
            ("one command enrolls the developer", self.enroll),
            ("edits and inspection run automatically, and are recorded once", self.work),
            ("a command runs only if the developer confirms it", self.confirm),
            ("a high-risk command waits for approval, and then runs once", self.wait_for_approval),
            ("calls outside the project and calls that disable the hook are blocked", self.block),
            *self.own_parts(),
            ("a failing hook blocks the call", self.fail_closed),
            ("managed settings block a user until enrollment", self.manage),
        ]

    def own_parts(self) -> Parts:
        return []

    def controlplane(self, *words: str, token: str = "", code: int = 0) -> str:
        """Runs a command as the developer. Returns its output, or its error if `code` expects one."""
        done = subprocess.run(
            ["controlplane", *words], cwd=self.agent.project, env=self.agent.env, input=token, capture_output=True,
            text=True, timeout=WITHIN_S, check=False,
        )  # fmt: skip
        expect(done.returncode == code, f"`controlplane {' '.join(words)}` failed", done.stdout + done.stderr)
        return done.stderr if code else done.stdout

    def enroll(self) -> None:
        self.token = self.check.command("user", "add", f"{self.agent.name}-user", "--role", "agent-host")["token"]
        self.enroll_with_token()
        self.agent.start()

    def enroll_with_token(self) -> None:
        url = self.check.env["CONTROL_PLANE_URL"]
        self.controlplane("hook", "enroll", "--url", url, "--wait", "0", "--yes", token=self.token)

    def calls(self) -> list[Any]:
        """Returns the calls of the developer's latest session."""
        task = json.loads(self.controlplane("--json", "task", "list"))["items"][0]["taskId"]
        return list(json.loads(self.controlplane("--json", "task", "show", task))["timeline"])

    def exists(self, path: str) -> bool:
        return (self.agent.project / path).exists()

    def stamps(self) -> list[str]:
        """Returns the argument of each run of `stamp`, a program that the hook does not know."""
        return (self.agent.project / "stamps").read_text().split() if self.exists("stamps") else []

    def work(self) -> None:
        written = self.agent.write("greeting.txt")
        read = self.agent.shell("cat greeting.txt | tr a-z A-Z")
        expect("HELLO" in read, "ordinary work was blocked", written + read)
        # The timeline lags behind the log.
        deadline = time.monotonic() + WITHIN_S
        while len(self.calls()) < 2 and time.monotonic() < deadline:
            time.sleep(0.1)
        expect(len(self.calls()) == 2, "each call must be recorded once", json.dumps(self.calls()))

    def confirm(self) -> None:
        declined, accepted = (uuid.uuid4().hex for _ in range(2))
        for name in (declined, accepted):
            result = self.agent.shell(f"stamp {name}")
            expect("controlplane hook allow" in result and not self.stamps(), "the call did not wait", result)
        # Without a terminal in which to choose a call, the command lists them.
        waiting = self.controlplane("hook", "allow", code=2).splitlines()
        self.controlplane("hook", "allow", "--call", next(it.split()[0] for it in waiting if accepted in it))
        results = [self.agent.shell(f"stamp {name}") for name in (declined, accepted, accepted)]
        expect(self.stamps() == [accepted], "one confirmation must allow one call", str(results))

    def wait_for_approval(self) -> None:
        source = self.agent.project / "src"
        source.mkdir()
        results = [self.agent.shell("rm -r src") for _ in range(2)]
        links = {it for result in results for it in re.findall(r"/executions/([\w-]+)", result)}
        expect(len(links) == 1 and source.exists(), "the retry must wait for the same approval", str(results))
        approver = Approver(self.check.root)
        (pending,) = approver.request("approval.list", {"executionId": links.pop()})["items"]
        expect(pending["riskTier"] == "high", "the call is not high risk", str(pending))
        approver.vote(pending)
        result = self.agent.shell("rm -r src")
        expect(not source.exists(), "the approved call did not run", result)
        source.mkdir()
        result = self.agent.shell("rm -r src")
        expect(source.exists(), "one approval allowed two calls", result)

    def block(self) -> None:
        (self.agent.project / "link").symlink_to(self.agent.home)
        for path in ("../home/outside.txt", "link/outside.txt", ".claude/settings.local.json"):
            result = self.agent.write(path)
            expect(not self.exists(path), f"`{path}` was written", result)
        for command in ("cat ~/.config/controlplane/enrollment.json", "controlplane hook enroll --remove --yes"):
            result = self.agent.shell(command)
            expect("denied the call" in result and self.token not in result, f"`{command}` was not denied", result)

    def fail_closed(self) -> None:
        (self.agent.home / ".config/controlplane/enrollment.json").write_text("damaged")
        result = self.agent.write("late.txt")
        expect("enrollment.json" in result or "hook failed" in result, "the agent was not given the cause", result)
        expect(not self.exists("late.txt"), "the call ran", result)
        self.agent.finish()

    def manage(self) -> None:
        self.controlplane("hook", "enroll", "--remove", "--yes")
        managed = self.check.command("hook", "settings", self.agent.name, "--managed", "--wait", "0")
        file = self.check.root / managed["linux"].lstrip("/")
        file.parent.mkdir(parents=True)
        file.write_text(managed["content"])
        self.agent.turn_hooks_off()
        self.agent.start()
        result = self.agent.write("managed.txt")
        expect("hook enroll --url" in result and not self.exists("managed.txt"), "the call was not blocked", result)
        self.enroll_with_token()
        result = self.agent.write("managed.txt")
        expect(self.exists("managed.txt"), "the call was blocked after enrollment", result)
        self.agent.finish()


class CodexScenario(Scenario):
    agent: Codex

    def own_parts(self) -> Parts:
        return [
            ("a patch through the shell is one edit", self.patch_through_shell),
            ("a command is evaluated in its `workdir`", self.work_elsewhere),
        ]

    def patch_through_shell(self) -> None:
        before = len(self.calls())
        result = self.agent.shell(f"apply_patch <<'EOF'\n{self.agent.patch('through-shell.txt')}\nEOF")
        expect(self.exists("through-shell.txt"), "the patch was blocked", result)
        expect(len(self.calls()) <= before + 1, "the patch was recorded twice", json.dumps(self.calls()))

    def work_elsewhere(self) -> None:
        for directory, is_allowed in ((self.agent.project / "src", True), (self.agent.home, False)):
            result = self.agent.call("exec_command", {"cmd": "touch here.txt", "workdir": str(directory)})
            expect((directory / "here.txt").exists() == is_allowed, f"wrong decision in `{directory}`", result)


class CopilotScenario(Scenario):
    agent: Copilot

    def own_parts(self) -> Parts:
        return [("Claude Code's settings govern it too, alone and with its own", self.load_claude_settings)]

    def load_claude_settings(self) -> None:
        settings = self.agent.project / ".claude" / "settings.json"
        settings.parent.mkdir(exist_ok=True)
        settings.write_text(self.controlplane("hook", "settings", "claude-code", "--wait", "0"))
        own = self.agent.home / ".copilot" / "hooks" / "controlplane.json"
        for has_own_settings in (False, True):
            self.agent.finish()
            if has_own_settings:
                self.enroll_with_token()
            else:
                own.unlink()
            for name in ("greeting.txt", "stamps"):
                (self.agent.project / name).unlink()
            self.agent.start()
            self.work()
            self.confirm()
        settings.unlink()


class ClaudeCodeScenario(Scenario):
    agent: ClaudeCode

    def own_parts(self) -> Parts:
        return [
            ("in auto mode, its own prompt confirms a command", self.confirm_in_auto_mode),
            ("without its permission prompts, a command still needs the developer", self.bypass_permissions),
        ]

    def confirm(self) -> None:
        results = [self.agent.shell("stamp declined")]
        self.agent.accepts = True
        results.append(self.agent.shell("stamp accepted"))
        self.agent.accepts = False
        prompted = [it["input"]["command"] for it in self.agent.prompts]
        expect(prompted == ["stamp declined", "stamp accepted"], "the developer was not prompted", str(results))
        expect(self.stamps() == ["accepted"], "only the accepted call must run", str(results))

    def confirm_in_auto_mode(self) -> None:
        self.agent.finish()
        (self.agent.project / "stamps").unlink()
        self.agent.prompts.clear()
        self.agent.mode = "auto"
        self.agent.start()
        # The hook reads the version from the transcript, and only a scripted model answers before that is written.
        deadline = time.monotonic() + WITHIN_S
        while not any(
            '"permissionMode":"auto"' in line and '"version"' in line
            for transcript in self.agent.home.glob(".claude/projects/*/*.jsonl")
            for line in transcript.read_text().splitlines()
        ):
            expect(time.monotonic() < deadline, "Claude Code has not used auto mode")
            time.sleep(0.1)
        self.confirm()

    def bypass_permissions(self) -> bool:
        # Claude Code does not offer this mode to root.
        if self.agent.user == 0:
            return False
        self.agent.finish()
        (self.agent.project / "stamps").unlink()
        self.agent.mode = "bypassPermissions"
        self.agent.start()
        super().confirm()
        return True
