"""The promises about calls."""

import contextlib
import json
import os
import signal
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

from deployments import WORKSPACE, until
from office_project import Json
from routes import NatsEvent, Request
from table import ENDED, SETTLED, Call, Case, Table


def nothing_after_a_stop(table: Table) -> None:
    """Approved calls wait for a busy server, or for their caller. Each person's calls are stopped in another way."""
    site = table.site
    calls = table.check(*(Case(it, "data/reports", "assist") for it in ("ann", "bob", "rita")))
    cancelled, held, revoked = ([it for it in calls if it.case.person == name] for name in ("ann", "bob", "rita"))
    with busy_server(table):
        for call in calls:
            table.vote(call)
        site.run("controlplane", "execution", "cancel", "--yes", "--owner", "ann")
        report = site.command("hold", "place", "--actor", "bob")["executions"]
        compare_report(table, held, report)
        compare_report(table, revoked, site.command("user", "revoke", "rita")["executions"])
    for call in cancelled:
        until(partial(table.step, call, ENDED), f"{call} to end")
    for call in held:
        table.resume(call)
    for call in (it for it in held + revoked if not table.routes[it.route].runs_tool):
        until(partial(is_held, table, call), f"{call} to be held")
    for call in calls:
        table.compare(call, "whether it ran after the stop", table.has_run(call), False)

    site.run("controlplane", "hold", "lift", "--actor", "bob")
    for call in held:
        run_approved(table, call)
        table.compare(call, "the number of runs after the hold", table.runs(call), 1)


def no_repeat_without_a_person(table: Table) -> None:
    table.exemptions = {name: it.lacks_tools for name, it in table.routes.items() if it.lacks_tools}
    lost = Case("ann", "data/lost", "autonomous", tool="send")
    rejected = Case("bob", "data/reports", "assist", tool="send")
    first = table.prepare(lost, rejected)
    # The first attempt of these calls has no effect.
    flaky = table.prepare(Case("ann", "data/flaky", "autonomous", tool="send"))
    table.send(first + flaky)
    for call in first:
        table.compare(call, "whether it ran", table.has_run(call), call.case == lost)
    for call in (it for it in first if it.case == rejected):
        table.vote(call, "execution.reject", reason="not this one")
        until(partial(table.step, call, ENDED), f"{call} to end")
    for call in flaky:
        step = table.record(call)["steps"][-1]["id"]
        resolution = {"executionId": call.execution, "stepId": step, "resolution": "not_done"}
        table.site.api("execution.resolve", resolution | {"reason": "not in the outbox", "resume": False})

    # The requester's own repetition gets either the earlier outcome or a new execution.
    again = [repeat(it, "ann") for it in first if it.case == lost]
    for call in again:
        table.routes[call.route].send(call.request)
    guarded = [repeat(it, "tom") for it in first + completed_in_failed_batch(table)]
    resolved = [repeat(it, "tom") for it in flaky]
    table.send(guarded + resolved)
    for call in again:
        table.routes[call.route].finish(call.request)
        call.execution = table.find(call)[-1]
        until(partial(table.step, call, SETTLED), f"{call} to settle")
    for call in guarded:
        runs_only_with_a_person(table, call, int(call.case != rejected))
    # An operator cannot retry a call that runs in its caller.
    for call in (it for it in flaky if not table.routes[it.route].runs_tool):
        table.site.run("controlplane", "execution", "retry", call.execution, "--yes")
        call.step = until(partial(table.step, call, ("blocked", "completed")), f"the retry of {call} to settle")
        runs_only_with_a_person(table, call, 1)


def completed_in_failed_batch(table: Table) -> list[Call]:
    """Sends a message for each route that calls the server, in a batch that then fails."""
    case = Case("ann", "data/sent", "autonomous", tool="send")
    calls = [it for it in table.prepare(case) if not table.routes[it.route].runs_tool]
    items = [{"path": it} for it in (*(it.request.path for it in calls), table.new_path("data/broken"))]
    batch = Request("ann", "", "send").intent({"$item": "/path"}, forEach=items, maxItems=len(items), maxParallel=1)
    run_intent(table, case, batch, "failed")
    return calls


def run_intent(table: Table, case: Case, intent: Json, status: str) -> None:
    submitted = table.site.api("intent.submit", {"workspaceId": WORKSPACE} | intent, case.person)
    call = Call("http", case, Request(case.person, ""), execution=submitted["executionId"])
    table.site.api("execution.get", {"executionId": call.execution, "atLeast": submitted["position"]})
    until(partial(table.step, call, (status,)), f"{intent['text']} to have the status {status}")


def runs_only_with_a_person(table: Table, call: Call, runs: int) -> None:
    table.compare(call, "the number of runs without a person", table.runs(call), runs)
    table.compare(call, "the status of the repetition", call.step.get("status"), "blocked")
    if call.step.get("status") == "blocked":
        table.vote(call)
        run_approved(table, call)
        table.compare(call, "the number of runs after an approval", table.runs(call), runs + 1)


def runs_as_approved(table: Table) -> None:
    runs_in_its_session(table)
    runs_in_its_selection(table)


def runs_in_its_selection(table: Table) -> None:
    """Another call selects an archive before the vote."""
    prepared = table.prepare(Case("bob", "data/reports", "assist"))
    calls = [it for it in prepared if not table.routes[it.route].runs_tool]
    table.send(calls)
    draft = {"steps": [{"id": "call", "uses": "office/use_archive", "with": {"name": "old"}}]}
    run_intent(table, Case("bob", "", "autonomous"), {"text": "Select the archive", "draft": draft}, "completed")
    for call in calls:
        table.vote(call)
        until(partial(next_request, table, call), f"{call} to be decided")
        table.compare(call, "whether it ran in another selection", table.has_run(call), False)


def runs_in_its_session(table: Table) -> None:
    """A server loses its session before the vote. A caller that runs the tool itself changes the path after it."""
    site = table.site
    draft = {"steps": [{"id": "call", "uses": "office/process"}]}
    site.api("intent.submit", {"workspaceId": WORKSPACE, "text": "Find the server", "draft": draft}, "ann")
    process = site.root / "process"
    until(lambda: process.exists() and process.read_text(), "the server to report its process")
    calls = table.check(Case("bob", "data/reports", "assist"))
    os.kill(int(process.read_text()), signal.SIGKILL)
    for call in calls:
        table.vote(call)
        if table.routes[call.route].runs_tool:
            table.routes[call.route].send(replace(call.request, path=f"{call.request.path}.old"))
        else:
            call.step = until(partial(next_request, table, call), f"{call} to be decided")
        table.compare(call, "whether it ran in another session or with other inputs", table.has_run(call), False)
    for call in (it for it in calls if not table.has_run(it)):
        if not table.routes[call.route].runs_tool:
            table.vote(call)
        run_approved(table, call)
        table.compare(call, "the number of runs as approved", table.runs(call), 1)


# The outcome in the log and the console, the status of an MCP reply, and whether the effect happened.
ENDINGS = {
    ("drafts", "autonomous", "save"): ("done", "completed", True),
    ("broken", "autonomous", "tag"): ("failed", "failed", False),
    ("lost", "autonomous", "send"): ("unknown", "unknown", True),
    ("payroll", "blocked", "save"): ("denied", "denied", False),
}


def calls_with_each_ending(table: Table) -> list[tuple[Call, tuple[str, str, bool]]]:
    """Two promises share these calls, because a schedule takes up to a minute."""
    cases = {Case("ann", f"data/{it[0]}", it[1], tool=it[2]): ending for it, ending in ENDINGS.items()}
    if not table.shared_calls:
        table.shared_calls += table.prepare(*cases)
        table.send(table.shared_calls)
    return [(it, cases[it.case]) for it in table.shared_calls]


def one_outcome(table: Table) -> None:
    for call, (outcome, status, has_run) in calls_with_each_ending(table):
        table.compare(call, "whether it ran", table.has_run(call), has_run)
        table.compare(call, "the status in the reply", call.reply or status, status)
        # The line of an item precedes that of its batch.
        logged = json.loads(table.site.run("controlplane", "--json", "log", call.execution).splitlines()[0])
        table.compare(call, "the outcome in `log`", logged["outcome"], outcome)
        listed = table.site.api("execution.list", {"executionId": call.execution, "includeSummaries": True})
        table.compare(call, "the outcome in the console's list", listed["items"][0]["summary"]["outcome"], outcome)


def caller_learns_result(table: Table) -> None:
    for call, (outcome, _, _) in calls_with_each_ending(table):
        route = table.routes[call.route]
        # A caller that runs the tool itself gets the tool's own error.
        if not (route.runs_tool and outcome in ("failed", "unknown")):
            learned = until(partial(route.learn, call.request), f"the caller of {call} to learn its result")
            table.compare(call, "the result that the caller learns", learned, outcome)
    # Only here is a request accepted before it is read. On the other routes, the response has the error.
    nats = table.routes.get("nats")
    if isinstance(nats, NatsEvent):
        call = Call("nats", Case("ann", "", "blocked"), Request("ann", ""))
        nats.publish(call.request, {"workspaceId": "another"} | call.request.intent())
        table.compare(call, "the result of an invalid event", nats.learn(call.request), "refused")


@contextlib.contextmanager
def busy_server(table: Table) -> Iterator[None]:
    """The server runs one write at a time, and this one waits for a pipe."""
    request = Request("tom", table.new_path("data/pipes"), "tag")
    os.mkfifo(request.path)
    table.site.api("intent.submit", {"workspaceId": WORKSPACE} | request.intent(), request.person)
    with Path(request.path).open("w"):
        yield


def compare_report(table: Table, calls: list[Call], report: Json) -> None:
    for call in calls:
        table.compare(call, "whether it is reported as stopped", call.execution in report["stopped"], True)


def is_held(table: Table, call: Call) -> bool:
    held = table.site.api("execution.list", {"executionId": call.execution, "waitingFor": "hold"})["items"]
    return bool(held) or table.has_run(call)


def repeat(call: Call, person: str) -> Call:
    return Call(call.route, call.case, Request(person, call.request.path, call.request.tool))


def run_approved(table: Table, call: Call) -> None:
    def has_ended() -> bool:
        if table.step(call, ENDED):
            return True
        table.resume(call)
        return False

    until(has_ended, f"{call} to end")


def next_request(table: Table, call: Call) -> Json | None:
    """Returns the call's step once it has ended, or has a new approval request."""
    step = table.step(call, ("blocked",))
    if step and step.get("approval", {}).get("blockId") != call.step["approval"]["blockId"]:
        return step
    return table.step(call, ENDED)
