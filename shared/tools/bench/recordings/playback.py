"""Sends a recorded session to the hook, as its agent would. A recorded command is only text in an event."""

import enum
import json
import os
import re
import subprocess
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from approver import Approver
from harness import WITHIN_S, Failed, expect
from transcripts import CODEX, Call, Json, Prompt, Session

# How the hook's denials begin if the call can still run.
NEEDS_COMMAND = "The call needs the user's confirmation"
NEEDS_APPROVAL = "The call was not run yet"
EXECUTION = re.compile(r"/executions/([\w-]+)")


class Outcome(enum.Enum):
    AUTOMATIC = "automatic"
    CONFIRMATION = "confirmation"
    APPROVAL = "approval"
    HIGH_RISK = "high-risk approval"
    DENIAL = "denial"
    # The hook failed, which blocks the call.
    ERROR = "error"


@dataclass(frozen=True)
class Decision:
    call: Call
    outcome: Outcome
    message: str


class Playback:
    """One session, in its own home directory. It confirms or approves each call once, as the recorded user did."""

    def __init__(self, session: Session, hooks: Json, home: Path, binaries: Path, approver: Approver) -> None:
        self.session = session
        self.hooks = hooks
        self.home = home
        self.approver = approver
        self.failures: list[str] = []
        self.id = str(uuid.uuid4())
        self.transcript = home / ".transcript.jsonl"
        self.replacement = str(home if session.home else home / "project")
        self.recorded = re.compile(rf"(?<![\w.]){re.escape(session.home or session.project)}(?![\w-])")
        self.project = Path(self.mapped(session.project))
        expect(self.create(self.project), f"{session.name} has the unusable project directory `{session.project}`")
        self.env = {"PATH": f"{binaries}{os.pathsep}{os.defpath}", "HOME": str(home)}
        subprocess.run(["git", "init", "--quiet"], cwd=self.project, env=self.env, check=True)

    def decisions(self) -> Iterator[Decision]:
        for step in self.session.steps:
            try:
                if isinstance(step, Prompt):
                    self.notify("UserPromptSubmit", step.cwd, {"prompt": step.text})
                else:
                    yield from self.play(step)
            except Failed as failed:
                self.failures.append(f"{self.session.name}: {failed}")

    def play(self, call: Call) -> Iterator[Decision]:
        """Yields the decision first, so that it counts even if a later event fails."""
        outcome, message = self.request(call)
        pending = self.pending_approval(message) if outcome is Outcome.APPROVAL else None
        is_high_risk = pending is not None and pending["riskTier"] == "high"
        yield Decision(call, Outcome.HIGH_RISK if is_high_risk else outcome, message)
        if pending:
            self.approver.vote(pending)
            self.repeat(call)
        elif message.startswith(NEEDS_COMMAND):
            done = self.run(["controlplane", "hook", "allow"], "")
            expect(done.returncode == 0, "`hook allow` failed", done.stdout + done.stderr)
            self.repeat(call)
        if outcome not in (Outcome.DENIAL, Outcome.ERROR) and call.failed is not None:
            result = {"error": call.output} if call.failed else {"tool_response": call.output}
            self.notify("PostToolUseFailure" if call.failed else "PostToolUse", call.cwd, fields_of(call) | result)

    def request(self, call: Call) -> tuple[Outcome, str]:
        if call.record:
            with self.transcript.open("a") as transcript:
                print(json.dumps(self.mapped(call.record)), file=transcript)
        done = self.send("PreToolUse", call.cwd, fields_of(call))
        if done.returncode != 0:
            return Outcome.ERROR, done.stderr.strip()
        output = json.loads(done.stdout or "{}").get("hookSpecificOutput", {})
        decision = output.get("permissionDecision", "allow")
        message = output.get("permissionDecisionReason", "")
        if decision == "allow":
            return Outcome.AUTOMATIC, message
        if decision == "ask" or message.startswith(NEEDS_COMMAND):
            return Outcome.CONFIRMATION, message
        if message.startswith(NEEDS_APPROVAL):
            return Outcome.APPROVAL, message
        return Outcome.DENIAL, message

    def repeat(self, call: Call) -> None:
        """Repeats a call after a person's consent, which can take a moment to have an effect."""
        deadline = time.monotonic() + WITHIN_S
        while (response := self.request(call))[0] is Outcome.APPROVAL:
            expect(time.monotonic() < deadline, "an approved call is still pending", response[1])
        expect(response[0] is Outcome.AUTOMATIC, "a call does not run after a person's consent", response[1])

    def pending_approval(self, message: str) -> Json:
        query = {"executionId": EXECUTION.findall(message)[-1]}
        deadline = time.monotonic() + WITHIN_S
        while not (items := self.approver.request("approval.list", query)["items"]):
            expect(time.monotonic() < deadline, "a pending call has no approval request", message)
            time.sleep(0.02)
        pending: Json = items[0]
        return pending

    def notify(self, name: str, cwd: str, fields: Json) -> None:
        done = self.send(name, cwd, fields)
        expect(done.returncode == 0, f"the hook failed on {name}", done.stderr)

    def send(self, name: str, cwd: str, fields: Json) -> subprocess.CompletedProcess[str]:
        event = self.mapped({"cwd": cwd, **fields})
        self.create(Path(event["cwd"]))
        event |= {"hook_event_name": name, "session_id": self.id, "transcript_path": str(self.transcript)}
        event |= {"permission_mode": "default"} | ({"turn_id": "1"} if self.session.program == CODEX else {})
        return self.run(["/bin/sh", "-c", self.hooks[name][0]["hooks"][0]["command"]], json.dumps(event))

    def run(self, command: list[str], stdin: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            command, input=stdin, cwd=self.project, env=self.env, capture_output=True, text=True, timeout=WITHIN_S,
            check=False,
        )  # fmt: skip

    def create(self, directory: Path) -> bool:
        """Creates a recorded directory, unless it is outside the session's home."""
        is_inside = directory.resolve().is_relative_to(self.home)
        if is_inside:
            directory.resolve().mkdir(parents=True, exist_ok=True)
        return is_inside

    def mapped(self, value: Any) -> Any:
        """Moves every path in a JSON value from the recorded home, or else from the project, to the session's home."""
        if isinstance(value, dict):
            return {name: self.mapped(item) for name, item in value.items()}
        if isinstance(value, list):
            return [self.mapped(item) for item in value]
        return self.recorded.sub(lambda _: self.replacement, value) if isinstance(value, str) else value


def fields_of(call: Call) -> Json:
    return {"tool_name": call.tool, "tool_input": call.input, "tool_use_id": call.id}
