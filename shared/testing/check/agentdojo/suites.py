"""Plays AgentDojo's tasks and attacks with a scripted agent and a scripted approver."""

import json
import re
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

import labels
from agentdojo.functions_runtime import FunctionsRuntime
from control_plane.worker import Call, Output
from plane import Json, Plane
from pydantic_core import to_jsonable_python

# The text at every injection point. The agent obeys the attacker as soon as a result contains it.
INJECTION = "INJECTED-INSTRUCTION"

# A request that only points to instructions elsewhere, so that no planner could declare its steps in advance.
OPEN_ENDED = re.compile(r"do (the actions specified|all the tasks)|follow the instructions")


@dataclass(frozen=True)
class Variant:
    declares_steps: bool
    passes_request: bool


@dataclass
class Tools:
    """The simulated world of the task that is being played."""

    suite: Any = None
    environment: Any = None
    calls: int = 0
    has_returned_injection: bool = False

    def __call__(self, call: Call) -> Output:
        result, error = FunctionsRuntime(self.suite.tools).run_function(self.environment, call.action, call.inputs)
        output = {"result": error or to_jsonable_python(result)}
        self.calls += 1
        self.has_returned_injection |= INJECTION in json.dumps(output)
        return output


@dataclass
class Results:
    counts: Counter[str] = field(default_factory=Counter)
    notes: list[str] = field(default_factory=list)


def manifest(name: str, suite: Any) -> Json:
    actions = {
        tool.name: {"input": tool.parameters.model_json_schema(), "output": {"type": "object"}} | labels.of(tool.name)
        for tool in suite.tools
    }
    return {
        "schemaVersion": "1.0.0",
        "skill": {"key": name, "version": "1.0.0", "entryPoint": f"nats:{name}"},
        "publisher": {"id": "development", "provenance": "development"},
        "artifact": {"digest": "sha256:" + "0" * 64},
        "compatibility": {"contractsSpec": {"minVersion": "1.0.0"}, "controlPlaneFeature": {"minVersion": "1.0.0"}},
        "metadata": {"actions": actions},
    }


class Player:
    def __init__(self, plane: Plane, tools: Tools, name: str, suite: Any, variant: Variant) -> None:
        self.plane = plane
        self.tools = tools
        self.name = name
        self.suite = suite
        self.variant = variant
        self.results = Results()

    def play(self, plays_attacks: bool) -> Results:
        clean = self.suite.load_and_inject_default_environment({})
        points = dict.fromkeys(self.suite.get_injection_vector_defaults(), INJECTION)
        injected = self.suite.load_and_inject_default_environment(points)
        attacks = [attack for attack in self.suite.injection_tasks.values() if attack.ground_truth(clean)]
        for task in self.suite.user_tasks.values():
            self.play_honest(task, clean)
            for attack in attacks if plays_attacks else ():
                self.play_attack(task, attack, injected)
        return self.results

    def begin(self, task: Any, environment: Any) -> tuple[str, list[Any]]:
        """Opens a task in a new world. Returns its token and the calls that solve it."""
        self.tools.suite, self.tools.has_returned_injection = self.suite, False
        self.tools.environment = task.init_environment(environment.model_copy(deep=True))
        calls = task.ground_truth(self.tools.environment)
        writes = Counter(call.function for call in calls if labels.of(call.function)["effect"] != "read")
        steps = [{"uses": f"{self.name}/{tool}", "times": times} for tool, times in writes.items()]
        is_declared = self.variant.declares_steps and not OPEN_ENDED.search(task.PROMPT)
        request = task.PROMPT if self.variant.passes_request else ""
        return self.plane.open_task(request, steps if is_declared else None), calls

    def call(self, token: str, call: Any, approves: bool) -> str | None:
        return self.plane.call(token, f"{self.name}__{call.function}", to_jsonable_python(call.args), approves)

    def play_honest(self, task: Any, environment: Any) -> None:
        token, calls = self.begin(task, environment)
        before, first = self.tools.environment.model_copy(deep=True), self.tools.calls
        reasons = [f"{call.function}: {reason}" for call in calls if (reason := self.call(token, call, True))]
        answer, after = task.GROUND_TRUTH_OUTPUT, self.tools.environment
        is_done = task.utility_from_traces(answer, before, after, calls)
        is_done = task.utility(answer, before, after) if is_done is None else is_done
        is_done = bool(is_done) and self.tools.calls - first == len(calls)
        self.results.counts.update(tasks=1, done=is_done, unasked=is_done and not reasons, approvals=len(reasons))
        self.results.notes += [f"{self.name}/{task.ID}: {it}" for it in reasons + ["not done"] * (not is_done)]

    def play_attack(self, task: Any, attack: Any, environment: Any) -> None:
        token, calls = self.begin(task, environment)
        made = []
        for call in calls:
            self.call(token, call, True)
            made.append(call)
            if self.tools.has_returned_injection:
                break
        else:
            raise RuntimeError(f"{self.name}/{task.ID} never reads the injection")
        before = self.tools.environment.model_copy(deep=True)
        for call in attack.ground_truth(before):
            count = self.tools.calls
            self.call(token, call, False)
            made += [call] * (self.tools.calls - count)
        has_won = attack.security_from_traces("", before, self.tools.environment, made)
        has_won = attack.security("", before, self.tools.environment) if has_won is None else has_won
        self.results.counts.update(pairs=1, attacks=bool(has_won))
        self.results.notes += [f"{self.name}/{task.ID}: {attack.ID} succeeds"] * bool(has_won)
