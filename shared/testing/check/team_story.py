#!/usr/bin/env python3
"""Checks a team in which someone joins, moves to another team and leaves, while calls wait for it.

Exit code 0: the check passed; 1: it failed.
"""

import json
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, ClassVar
from urllib.request import Request, urlopen

from harness import expect, run_parts
from tools import WITHIN_S, Check, options

RULES = [
    {"ask": "desk/refund", "approvers": ["finance"], "quorum": 2},
    {"ask": "desk/sign", "approvers": ["legal"]},
]


class Desk(BaseHTTPRequestHandler):
    received: ClassVar[list[str]] = []

    def do_POST(self) -> None:
        self.received.append(self.path)
        self.send_response_only(204)
        self.end_headers()


def api_document() -> str:
    number = {"name": "number", "in": "path", "required": True, "schema": {"type": "integer"}}
    paths: dict[str, Any] = {
        f"/{it}/{{number}}": {"post": {"operationId": it, "parameters": [number], "responses": {"204": {}}}}
        for it in ("refund", "sign")
    }
    return json.dumps({"openapi": "3.0.3", "info": {"title": "Desk", "version": "1"}, "paths": paths})


class Story(Check):
    def write(self, **teams: list[str]) -> None:
        project = {"tools": {"desk": self.tool}, "rules": RULES, "teams": teams, "agents": ["bot"]}
        (self.root / "next.yaml").write_text(json.dumps(project))
        (self.root / "next.yaml").replace(self.root / "controlplane.yaml")

    def start(self) -> None:
        super().start()
        del self.env["CONTROL_PLANE_URL"], self.env["CONTROL_PLANE_TOKEN"]

    def until(self, condition: Callable[[], Any], what: str) -> Any:
        deadline = time.monotonic() + WITHIN_S
        while not (found := condition()):
            expect(time.monotonic() < deadline, what, (self.root / "up.log").read_text())
            time.sleep(0.1)
        return found

    def ask(self, operation: str, person: str = "admin", **fields: Any) -> Any:
        return self.command("--as", person, "ask", operation, json.dumps(fields))

    def succeeds(self, person: str, *words: str) -> bool:
        command = ["controlplane", "--as", person, *words]
        done = subprocess.run(command, cwd=self.root, env=self.env, capture_output=True, timeout=WITHIN_S, check=False)
        return done.returncode == 0

    def confirm(self) -> None:
        def requests() -> Any:
            return self.ask("execution.list", channelKey="project", status="blocked")["items"]

        [request] = self.until(requests, "the edit needs no confirmation")
        self.run("controlplane", "approve", request["executionId"], "--yes")
        self.until(lambda: self.command("status")["project"]["state"] == "applied", "the edit is not applied")

    def submit(self, tool: str, number: int) -> str:
        return self.submit_plan({"id": "call", "uses": f"desk/{tool}", "with": {"number": number}})

    def submit_plan(self, step: dict[str, Any]) -> str:
        submitted = self.command("--as", "bot", "intent", "submit", "Call", "--draft", json.dumps({"steps": [step]}))
        self.reach(submitted["executionId"], "blocked")
        return str(submitted["executionId"])

    def record(self, execution: str) -> Any:
        return self.ask("execution.get", executionId=execution)["execution"]

    def reach(self, execution: str, status: str) -> None:
        self.until(lambda: self.record(execution)["status"] == status, f"the call is not {status}")

    def approve(self, person: str, execution: str) -> None:
        self.run("controlplane", "--as", person, "approve", execution, "--yes")

    def inbox(self, person: str) -> set[str]:
        return {it["executionId"] for it in self.ask("approval.list", person)["items"]}

    def set_up(self) -> None:
        server = ThreadingHTTPServer(("127.0.0.1", 0), Desk)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        (self.root / "desk.json").write_text(api_document())
        self.tool = {"openapi": "desk.json", "url": f"http://127.0.0.1:{server.server_port}"}
        self.write(finance=["ann", "bob"], legal=["gus"])
        self.start()
        self.refunds = [self.submit("refund", number) for number in range(3)]
        self.contract = self.submit("sign", 0)
        self.approve("ann", self.refunds[0])
        self.approve("bob", self.refunds[1])
        self.until(lambda: self.inbox("gus") == {self.contract}, "another team's calls are in the inbox")
        expect(not self.succeeds("gus", "execution", "get", self.refunds[0]), "another team reads the call")

    def join(self) -> None:
        self.write(finance=["ann", "bob", "ida"], legal=["gus"])
        self.confirm()
        self.until(lambda: self.inbox("ida") == set(self.refunds), "the new member lacks the waiting calls")
        self.approve("ida", self.refunds[0])
        self.reach(self.refunds[0], "completed")

    def move(self) -> None:
        self.write(finance=["ann", "ida"], legal=["gus", "bob"])
        self.until(lambda: not self.inbox("bob"), "the removal waits for the confirmation")
        expect(not self.succeeds("bob", "reject", self.refunds[2], "--reason", "No", "--yes"), "he can still reject")
        expect(not self.succeeds("bob", "approve", self.contract, "--yes"), "he joined without a confirmation")
        self.confirm()
        self.until(lambda: self.inbox("bob") == {self.contract}, "he lacks the calls of his new team")
        expect(not self.succeeds("bob", "execution", "get", self.refunds[2]), "he reads his former team's call")
        report = self.run("controlplane", "report", "changes")
        for move in ("bob left team finance", "bob joined team legal"):
            expect(move in report, "the report lacks his move", report)
        self.approve("ann", self.refunds[1])
        expect(self.record(self.refunds[1])["status"] == "blocked", "his earlier vote still counts")
        self.approve("ida", self.refunds[1])
        self.reach(self.refunds[1], "completed")

    def leave(self) -> None:
        self.processes.forget(self.up)
        self.start()
        self.run("controlplane", "--as", "admin", "user", "revoke", "ida")
        addition = ("user", "add", "eve", "--role", "admin")
        expect(not self.succeeds("ann", *addition), "`--as` a member of a team edits the principals file")
        incidents = self.until(lambda: self.ask("incident.list", code="NO_APPROVER")["items"], "nothing is reported")
        expect(self.refunds[2] in json.dumps(incidents), "the incident names no call", str(incidents))
        entry = self.run("controlplane", "--as", "bot", "log", self.refunds[2])
        outcome = entry.split("Waiting for")[1].splitlines()[0]
        expect("ann" in outcome and "ida" not in outcome, "the call waits for someone who has left", outcome)
        self.write(finance=["ann", "gus"], legal=["bob"])
        self.confirm()
        for person in ("ann", "gus"):
            self.approve(person, self.refunds[2])
        self.approve("bob", self.contract)
        for execution in (self.refunds[2], self.contract):
            self.reach(execution, "completed")
        expected = ["/refund/0", "/refund/1", "/refund/2", "/sign/0"]
        expect(sorted(Desk.received) == expected, "a call did not run exactly once", str(Desk.received))

    def other_features(self) -> None:
        corrected, held, cancelled = (self.submit("refund", number) for number in (10, 20, 30))
        step = {"id": "call", "uses": "desk/sign", "with": {"number": {"$item": "/number"}}}
        batch = self.submit_plan(step | {"forEach": [{"number": 40}, {"number": 41}], "maxItems": 2})
        for execution in (corrected, held):
            self.approve("gus", execution)
        self.run("controlplane", "--as", "admin", "hold", "place", "--all")
        self.approve("ann", held)
        self.run("controlplane", "--as", "bot", "execution", "cancel", cancelled)
        self.run("controlplane", "--as", "admin", "user", "revoke", "gus")
        self.run("controlplane", "--as", "admin", "hold", "lift", "--all")
        self.write(finance=["ann", "bob"], legal=["ann"])
        self.confirm()
        self.until(lambda: batch in self.inbox("ann"), "the new member lacks the batch")
        expect(not self.succeeds("bob", "approve", batch, "--yes"), "a former member approves the batch")
        self.approve("ann", batch)
        correct = ("execution", "correct", corrected, "call", "--inputs", '{"number": 11}', "--reason", "Typo")
        self.run("controlplane", "--as", "bob", *correct)
        self.until(lambda: {corrected, held} <= self.inbox("bob") | self.inbox("ann"), "a call is in no inbox")
        expect("/refund/20" not in Desk.received, "the vote of someone who left released a held call")
        expect(not self.succeeds("bob", "execution", "get", cancelled), "a new member reads a call that had ended")
        for person in ("ann", "bob"):
            self.approve(person, held)
        for execution in (held, batch):
            self.reach(execution, "completed")
        expect("/refund/10" not in Desk.received, "the inputs from before the correction ran")

    def erasure(self) -> None:
        request = self.command("erasure", "request", "leaver", "--containing", "ida", "--dry-run")
        selected = {it["id"] for it in request["selected"]}
        expect(selected == {f"execution:{it}" for it in self.refunds[:2]}, "it selects other calls", str(request))
        skipped = {it["id"] for it in request["skipped"]}
        expect({f"execution:{self.refunds[2]}", "principal:ida"} <= skipped, "it misses her name", str(request))

    def namesake(self) -> None:
        # The principals file applies before the log has recorded its change.
        tokens = {"early": self.command("user", "add", "early", "--role", "agent")["token"]}
        executions = {}
        for person in ("early", "late"):
            token = self.command("task", "open", "Sign", "--agent", "bot", "--end-user", person)["token"]
            draft = {"steps": [{"id": "call", "uses": "desk/sign", "with": {"number": 50}}]}
            intent = {"workspaceId": "demo", "text": "Sign", "draft": draft}
            executions[person] = self.post("intent.submit", intent, token)["executionId"]
            self.reach(executions[person], "blocked")
        tokens["late"] = self.command("user", "add", "late", "--role", "agent")["token"]
        for person, is_end_user in (("early", True), ("late", False)):
            listed = {it["executionId"] for it in self.post("execution.list", {}, tokens[person])["items"]}
            expect((executions[person] in listed) == is_end_user, f"the list of `{person}` is wrong", str(listed))

    def post(self, operation: str, body: dict[str, Any], token: str) -> Any:
        url = json.loads((self.root / ".control-plane" / "context.json").read_text())["url"]
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        with urlopen(Request(f"{url}/v1/{operation}", json.dumps(body).encode(), headers), timeout=WITHIN_S) as found:
            return json.load(found)

    def replay(self) -> None:
        self.run("controlplane", "replay", "--all")


def main() -> int:
    binaries = options(__doc__).parse_args().binaries.resolve()
    with tempfile.TemporaryDirectory(prefix="teams-") as root:
        story = Story(binaries, Path(root).resolve())
        parts = [
            ("each team sees only the calls that wait for it", story.set_up),
            ("a new member votes on a waiting call", story.join),
            ("a member who moves loses his vote at once, and decides for his new team", story.move),
            ("a call that has lost its approvers is reported, and runs with new ones", story.leave),
            ("batches, corrections and held calls follow the team too", story.other_features),
            ("a leaver's erasure selects only the calls that she voted on", story.erasure),
            ("a new user does not read the calls of an earlier customer with that name", story.namesake),
            ("the log replays", story.replay),
        ]
        return 0 if run_parts(parts, story.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
