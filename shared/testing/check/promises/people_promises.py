"""The promises about people."""

import contextlib
import re
import subprocess
import traceback
from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from call_promises import is_held, run_approved
from deployments import Provider, until
from harness import Failed
from office_project import BOARD
from readers import Reader, roles
from table import ENDED, Call, Case, Table
from tools import WITHIN_S

# The grant `execution.read` covers error messages, and a request's description, such as a chat message.
STATUS_TEXTS = re.compile(r"(?:\"(?:save|tag)|no such table in) /\S+?\.txt")
REJECTION = re.compile(r"\b401\b|UNAUTHENTICATED|not authenticated|revoked|[Aa]uthoriz")


def only_the_audience_reads(table: Table) -> None:
    """Each call's file name is its marker. The tool repeats it in its result or its error."""
    site = table.site
    for role in roles():
        site.add_user(f"a-{role}", [role])
    everyone = [Reader(site, it) for it in ("olga", *(f"a-{role}" for role in roles()))]
    inspectors = [it for it in everyone if "trace.payloads" in it.grants]
    outsiders = [it for it in everyone if it not in inspectors]
    feeds = {it: it.follow() for it in outsiders}

    calls = table.prepare(Case("pia", "data/private", "assist"), Case("pia", "data/broken", "autonomous", tool="tag"))
    table.send(calls)
    waiting = [it for it in calls if it.case.verdict == "assist"]
    search(table, waiting, outsiders)
    search_views(table, calls)
    for call in waiting:
        table.compare(call, "whether its approver reads it while it waits", reads(table, call, "eve"), True)
        table.vote(call, by="eve")
        run_approved(table, call)
        table.compare(call, "whether its approver reads it", reads(table, call, "eve"), True)
    for call in calls:
        table.compare(call, "whether its requester reads it", reads(table, call, "pia"), True)
    search(table, calls, outsiders, has_ended=True)
    search_views(table, calls)
    site.command("user", "revoke", BOARD)
    search_messages(table, calls)

    [all_events] = [lines for it, lines in feeds.items() if it.person == "a-viewer"]
    until(lambda: all(it.execution in "".join(all_events) for it in calls), "the feed to have each call")
    for reader, lines in feeds.items():
        find_markers(table, calls, reader, [("a feed", "".join(lines))])
    for reader in inspectors:
        for call in calls:
            table.compare(call, f"whether {reader.person} reads it", reads(table, call, reader.person), True)
        until(partial(has_recorded_reads, table, calls, reader.person), f"the reads of {reader.person} to be recorded")


def search(table: Table, calls: list[Call], readers: list[Reader], *, has_ended: bool = False) -> None:
    identifiers = []
    for call in calls:
        record = table.record(call)
        known = {"executionId": call.execution, "stepId": call.step.get("id"), "taskId": record.get("taskId")}
        identifiers.append({name: str(it) for name, it in known.items() if it})
    for reader in readers:
        find_markers(table, calls, reader, reader.query({}))
        for call, ids in zip(calls, identifiers, strict=True):
            find_markers(table, calls, reader, reader.query(ids, has_ended=has_ended))
            # These could cancel a call that still waits.
            if has_ended:
                find_markers(table, calls, reader, reader.command(ids))
            for _, found in reader.fetch("search", f"/v1/execution.list?search={call.name}"):
                is_found = call.execution in found and call.name not in found
                table.compare(call, f"whether {reader.person} finds it by a hidden value", is_found, False)
                find_markers(table, calls, reader, [("a search", found)])
        if has_ended:
            find_markers(table, calls, reader, reader.call_tools(identifiers))
        command = ["controlplane", "--context", table.site.context(reader.person), "log"]
        log = subprocess.run(command, env=table.site.env, capture_output=True, text=True, timeout=WITHIN_S, check=False)
        find_markers(table, calls, reader, [("`log`", log.stdout + log.stderr)])


def search_views(table: Table, calls: list[Call]) -> None:
    board = Reader(table.site, BOARD)
    views = board.subscribe(lambda received: all(it.execution in received for it in calls))
    find_markers(table, calls, board, [("a view on NATS", views)])


def search_messages(table: Table, calls: list[Call]) -> None:
    """Only the chat that a call came from may have its marker. A notification reports its status."""

    def notices() -> str:
        return "".join(text for chat, text in Provider.messages if not chat)

    reported = [it for it in calls if it.case.verdict == "assist"]
    until(lambda: all(it.execution in notices() for it in reported), "a notification for each approval")
    for call in calls:
        table.compare(call, "whether a notification has it", call.name in STATUS_TEXTS.sub("", notices()), False)
        chats = {chat for chat, text in Provider.messages if chat and call.name in text}
        table.compare(call, "the other chats that have it", chats - {str(call.request.number)}, set())


def find_markers(table: Table, calls: list[Call], reader: Reader, responses: Iterable[tuple[str, str]]) -> None:
    for name, response in responses:
        text = STATUS_TEXTS.sub("", response) if "execution.read" in reader.grants else response
        for call in calls:
            table.compare(call, f"whether {reader.person} reads it in {name}", call.name in text, False)


def reads(table: Table, call: Call, person: str) -> bool:
    with Reader(table.site, person).open(f"/v1/trace.get?executionId={call.execution}&includePayloads=true") as found:
        return call.name in found.read().decode()


def has_recorded_reads(table: Table, calls: list[Call], person: str) -> bool:
    records = table.site.api("access.list", {"principalId": person, "kind": "payload_read", "limit": 100})["items"]
    return {it.execution for it in calls} <= {it.get("executionId") for it in records}


def nothing_after_removal(table: Table) -> None:
    """Each route works for Rex, who keeps its credentials and his schedule, and is then removed."""
    site = table.site
    earlier = table.check(Case("rex", "data/drafts", "autonomous"))
    kept = [it for it in table.prepare(Case("rex", "data/reports", "assist")) if it.route == "schedule"]
    for call in kept:
        table.routes[call.route].send(call.request)
    site.command("user", "revoke", "rex")
    scheduled = [len(table.find(it)) for it in kept]

    later = table.prepare(Case("rex", "data/drafts", "blocked"))
    for call in later:
        route = table.routes[call.route]
        route.reusing.add("rex")
        try:
            route.send(call.request)
        except Exception as error:
            # Each client library has its own type of error.
            described = "".join(traceback.format_exception(error))
            table.compare(call, f"whether `{error!r}` is a rejection", bool(REJECTION.search(described)), True)
    # These calls arrive after his on each route.
    table.check(Case("ann", "data/drafts", "autonomous"))
    for call in later:
        # A task's agent is not removed, so its call is recorded.
        for execution in table.find(call):
            until(partial(is_stopped, table, replace(call, execution=execution)), f"{call} to be held or denied")
        table.compare(call, "whether it ran", table.has_run(call), False)
    for call, before in zip(kept, scheduled, strict=True):
        table.compare(call, "the number of his schedule's runs", len(table.find(call)), before)
    for call in earlier:
        until(partial(table.step, call, ENDED), f"{call} to end")
        table.compare(call, "whether he still reads it", reads(table, call, "rex"), False)
        with contextlib.suppress(Failed):
            site.api("execution.comment", {"executionId": call.execution, "text": "Goodbye"}, "rex")
        table.compare(call, "the list of his comments", table.record(call).get("comments", []), [])


def is_stopped(table: Table, call: Call) -> bool:
    return bool(table.step(call, ENDED)) or is_held(table, call)
