"""Makes the same calls on every route, and compares what happened with what was expected."""

import json
import re
from collections import defaultdict
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from deployments import Deployment, until
from office_project import Json
from routes import Request, Route, numbers

ENDED = ("completed", "failed", "rejected", "cancelled")
SETTLED = (*ENDED, "blocked")


@dataclass(frozen=True)
class Case:
    person: str
    folder: str
    verdict: str
    # The code and the rule's number of each cause, if they matter.
    causes: list[tuple[str, int]] | None = None
    tool: str = "save"


@dataclass
class Call:
    route: str
    case: Case
    request: Request
    reply: str | None = None
    execution: str = ""
    step: Json = field(default_factory=dict)

    @property
    def name(self) -> str:
        return Path(self.request.path).name


class Table:
    def __init__(self, site: Deployment, routes: dict[str, Route], shared_calls: list[Call]) -> None:
        self.site = site
        self.routes = routes
        # The calls that an earlier promise has made for a later one.
        self.shared_calls = shared_calls
        self.failures: dict[str, list[str]] = defaultdict(list)
        # Why the promise cannot apply to a route.
        self.exemptions: dict[str, str] = {}
        self.seen: set[str] = set()
        # The executions with each file name and owner, oldest first.
        self.executions: dict[tuple[str, str], list[str]] = defaultdict(list)

    def prepare(self, *cases: Case, server: str | None = None) -> list[Call]:
        """With `server`, its tool is called instead, on the routes that let a caller select one."""
        return [
            Call(route, case, Request(case.person, self.new_path(case.folder), case.tool, server or "office"))
            for route, adapter in self.routes.items()
            if adapter.selects_tool or not server
            for case in cases
            if case.tool == "save" or not adapter.lacks_tools
        ]

    def new_path(self, folder: str) -> str:
        return f"{self.site.root}/{folder}/file-{next(numbers)}.txt"

    def send(self, calls: list[Call]) -> None:
        """Returns once each call has ended or waits for approval."""
        for call in calls:
            call.reply = self.routes[call.route].send(call.request)
        for call in calls:
            call.execution = until(partial(self.find, call), f"{call} to be recorded")[0]
            self.routes[call.route].finish(call.request)
            call.step = until(partial(self.step, call, SETTLED), f"{call} to settle")

    def check(self, *cases: Case, server: str | None = None) -> list[Call]:
        calls = self.prepare(*cases, server=server)
        self.send(calls)
        for call in calls:
            self.compare(call, "ran", self.has_run(call), call.case.verdict == "autonomous")
            self.compare(call, "verdict", call.step.get("verdict"), call.case.verdict)
            if call.case.causes is not None:
                causes = [(it["code"], it.get("rule")) for it in call.step.get("causes", [])]
                self.compare(call, "causes", causes, call.case.causes)
        return calls

    def resume(self, call: Call) -> None:
        """Repeats a call that had to wait, if its caller runs the tool."""
        if self.routes[call.route].runs_tool:
            self.routes[call.route].send(call.request)

    def vote(self, call: Call, operation: str = "execution.approve", by: str = "approver", **fields: str) -> None:
        approval = call.step.get("approval", {})
        vote = {name: approval.get(name) for name in ("blockId", "planHash", "inputsDigest")}
        vote |= {"executionId": call.execution, "stepId": call.step.get("id")}
        self.site.api(operation, vote | fields, by)

    def compare(self, call: Call, what: str, actual: object, expected: object) -> None:
        if actual != expected:
            name = f"{call.request.person} in {call.case.folder}"
            self.failures[call.route].append(f"{name}: {what} is {actual}, not {expected}: {call.step.get('reasons')}")

    def runs(self, call: Call) -> int:
        return self.site.record.read_text().count(call.name)

    def has_run(self, call: Call) -> bool:
        return self.runs(call) > 0

    def find(self, call: Call) -> list[str]:
        """Returns the executions of the call's person for its path."""
        owner = call.request.person
        listed = self.site.api("execution.list", {"limit": 100, "ownerId": owner})["items"]
        for execution in (it["executionId"] for it in reversed(listed) if it["executionId"] not in self.seen):
            trace = self.site.api("trace.get", {"executionId": execution, "includePayloads": True})
            self.seen.add(execution)
            own = re.search(r"file-\d+\.txt", json.dumps(trace))
            if own:
                self.executions[own.group(), owner].append(execution)
        return self.executions[call.name, owner]

    def record(self, call: Call) -> Json:
        return dict(self.site.api("execution.get", {"executionId": call.execution})["execution"])

    def step(self, call: Call, statuses: tuple[str, ...]) -> Json | None:
        """Returns the call's step, once its execution has one of these statuses."""
        record = self.record(call)
        # A batch whose item has been tried counts as running while it waits for another vote.
        status = "blocked" if "approval" in record.get("waitingFor", []) else record["status"]
        if status not in statuses:
            return None
        steps = record.get("steps") or [{"reasons": record.get("failure")}]
        return dict(next((it for it in steps if it.get("status") == "blocked"), steps[0]))
