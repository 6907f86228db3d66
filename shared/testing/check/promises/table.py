"""Makes the same calls on every route, and compares what happened with what was expected."""

import itertools
import json
import re
from collections import defaultdict
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from deployments import Deployment, until
from office_project import Json
from routes import Route

SETTLED = ("completed", "failed", "rejected", "cancelled", "blocked")
numbers = itertools.count(1)


@dataclass(frozen=True)
class Case:
    person: str
    folder: str
    verdict: str
    # The code and the rule's number of each cause.
    causes: list[tuple[str, int]]


@dataclass
class Call:
    route: str
    case: Case
    path: str
    execution: str = ""
    step: Json = field(default_factory=dict)


class Table:
    def __init__(self, site: Deployment, routes: dict[str, Route]) -> None:
        self.site = site
        self.routes = routes
        self.failures: dict[str, list[str]] = defaultdict(list)
        self.seen: set[str] = set()
        # By the name of the file that each one saves.
        self.executions: dict[str, str] = {}

    def check(self, *cases: Case, server: str | None = None) -> list[Call]:
        """With `server`, calls its tool instead, on the routes that let a caller select one."""
        for adapter in self.routes.values():
            adapter.server = server or "office"
        calls = [
            Call(route, case, f"{self.site.root}/{case.folder}/file-{next(numbers)}.txt")
            for route, adapter in self.routes.items()
            if adapter.selects_tool or not server
            for case in cases
        ]
        for call in calls:
            self.routes[call.route].send(call.case.person, call.path)
        for call in calls:
            call.execution = until(partial(self.find, call), f"{call} to be recorded")
            self.routes[call.route].finish(call.case.person, call.path)
            call.step = until(partial(self.step, call, SETTLED), f"{call} to settle")
            self.compare(call, "ran", self.has_run(call), call.case.verdict == "autonomous")
            self.compare(call, "verdict", call.step.get("verdict"), call.case.verdict)
            causes = [(it["code"], it.get("rule")) for it in call.step.get("causes", [])]
            self.compare(call, "causes", causes, call.case.causes)
        return calls

    def compare(self, call: Call, what: str, actual: object, expected: object) -> None:
        if actual != expected:
            name = f"{call.case.person} in {call.case.folder}"
            self.failures[call.route].append(f"{name}: {what} is {actual}, not {expected}: {call.step.get('reasons')}")

    def has_run(self, call: Call) -> bool:
        return Path(call.path).name in self.site.record.read_text()

    def find(self, call: Call) -> str | None:
        if Path(call.path).name not in self.executions:
            listed = [it["executionId"] for it in self.site.api("execution.list", {"limit": 100})["items"]]
            for execution in (it for it in reversed(listed) if it not in self.seen):
                trace = self.site.api("trace.get", {"executionId": execution, "includePayloads": True})
                self.seen.add(execution)
                for name in re.findall(r"file-\d+\.txt", json.dumps(trace)):
                    self.executions.setdefault(name, execution)
        return self.executions.get(Path(call.path).name)

    def step(self, call: Call, statuses: tuple[str, ...]) -> Json | None:
        """Returns the call's step, once its execution has one of these statuses."""
        record = self.site.api("execution.get", {"executionId": call.execution})["execution"]
        if record["status"] not in statuses:
            return None
        return dict(record["steps"][0]) if record.get("steps") else {"reasons": record.get("failure")}
