"""Compares the log, the ledger and the clients' answers, for figures and for what must hold.

Each check is a function that yields the violations in the evidence, in words. A check that yields none holds.
"""

import argparse
import bisect
import json
import re
import subprocess
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from collections.abc import Set as AbstractSet
from itertools import pairwise
from pathlib import Path
from typing import Any

from fleet import Fleet, Process
from history import Event, instant
from load import Book, Plan

# Bounds of the histograms, in seconds.
BUCKETS = (0.5, 1, 2, 3, 5, 8, 12, 16, 20, 30, 60)
# Added to `ack_wait`: 15 s and 5 s are the 20 s within which an execution goes on.
TAKEOVER_MARGIN_S = 5
# Added to `ack_wait`: a process that starts without its broker gives up after this time.
ENDS_WITHIN_S = 20
GAVE_UP = 1
NETWORK = {"cut", "cut-broker", "hole", "delay", "silence-worker", "reconnect", "reconnect-worker"}
# Actions that may be repeated without asking a person.
REPEATABLE = {"read", "note"}
# The longest time until a process notices that a connection is gone.
NOTICED_WITHIN_S = 20
ASSISTED = {"pay", "erase", "hurry"}
STATUS = {"execution.completed": "completed", "execution.failed": "failed", "plan.rejected": "rejected"}


class Takeover:
    """An attempt that took over another one. `began` and `at` are times of this machine's clock, or
    None if only stepped clocks have them."""

    def __init__(self, event: Event, before: Event, began: float | None, at: float | None) -> None:
        self.event = event
        self.before = before
        # A process that was paused before its call may call after the takeover. Then the time of
        # its start counts.
        self.began = before.at if began is not None and at is not None and began > at else began
        self.at = at
        self.fault: str | None = None
        self.since_fault_s: float | None = None
        self.is_undisturbed = False

    @property
    def is_timed(self) -> bool:
        return self.began is not None and self.at is not None

    @property
    def took_s(self) -> float:
        assert self.began is not None and self.at is not None, "nobody knows the time of this takeover"
        return self.at - self.began

    def told(self, told_from: float) -> dict[str, Any]:
        """The takeover in the form of the report."""
        return {
            "execution": self.event.execution,
            "step": self.event.step,
            "attempt": self.event.payload["attempt"],
            "fault": self.fault,
            "undisturbed": self.is_undisturbed,
            "began": round(self.began - told_from, 1) if self.began is not None and self.at is not None else None,
            "tookS": round(self.took_s, 1) if self.is_timed else None,
            "sinceFaultS": round(self.since_fault_s, 1) if self.since_fault_s is not None else None,
        }


# A fault, as `Storm` records it, or a line of a worker's ledger.
Record = dict[str, Any]


class Evidence:
    # What the run adds before anything is judged.
    told_from: float
    ahead: set[str]
    left: set[str]
    still_open: dict[str, dict[str, Any]] | None
    at_work: int
    crashes: list[str]
    absent: list[str]
    kinds: list[str]
    replay: subprocess.CompletedProcess[str]
    read_models: dict[str, dict[str, dict[str, Any]]]

    def __init__(
        self,
        options: argparse.Namespace,
        executions: dict[str, list[Event]],
        incidents: list[Event],
        ledger_directory: Path,
        book: Book,
        records: list[Record],
        fleet: Fleet,
        ended_at: float,
    ) -> None:
        self.options = options
        self.ended_at = ended_at
        self.executions = executions
        self.incidents = incidents
        self.book = book
        self.records = records
        self.clocks_are_right = not any(record["fault"].startswith("clock-") for record in records)
        self.plans: dict[int, Plan] = {}
        self.lives: dict[str | None, tuple[str, dict[str, Any]]] = {}
        for process in fleet.of_role("executor"):
            for life in process.incarnations():
                self.lives[life["incarnation"]] = (process.name, life)
        self.panics = [
            f"{process.name}: see {process.log}"
            for process in fleet.processes.values()
            if b"panicked at" in process.log.read_bytes()
        ]
        # Processes that were stopped on purpose do not count, nor do those that the end of the run stops.
        self.ended_by_themselves: list[tuple[Process, dict[str, Any]]] = [
            (process, life) for process in fleet.processes.values() for life in process.lives
            if life.get("expected") is False
        ]  # fmt: skip
        self.brokers = set(fleet.broker_names)
        self.executors = {process.name for process in fleet.of_role("executor")}
        self.workers = {process.name for process in fleet.of_role("worker")}
        self.dispatched: defaultdict[str, list[Record]] = defaultdict(list)
        self.answered: set[tuple[str, int]] = set()
        for path in sorted(ledger_directory.glob("*.jsonl")):
            for line in path.read_text().splitlines():
                note = json.loads(line)
                if "dispatched" in note:
                    self.dispatched[note["key"]].append(note)
                else:
                    self.answered.add((note["key"], note["attempt"]))
        # Starts by idempotency key, and numbers of plans by execution.
        self.starts: defaultdict[str, list[Event]] = defaultdict(list)
        self.numbers: dict[str, int] = {}
        for execution, events in executions.items():
            text = events[0].payload.get("text", "")
            if found := re.match(r"chaos (\d+):", text):
                self.numbers[execution] = int(found[1])
            for event in events:
                if event.name == "execution.step.started":
                    self.starts[event.payload["idempotencyKey"]].append(event)
        self.misdated = {
            execution for execution, events in executions.items() if events[-1].at > ended_at
        }
        self.takeovers = [
            self.explained(Takeover(event, before, self.instant(before), self.instant(event)))
            for starts in self.starts.values()
            for before, event in pairwise(starts)
            if event.payload.get("takeover")
        ]

    def plan(self, number: int) -> Plan:
        if number not in self.plans:
            self.plans[number] = Plan(self.options.seed, number)
        return self.plans[number]

    def instant(self, start: Event) -> float | None:
        """The time at which the call of a start arrived, or None if it is unknown. The ledger's
        clock is never stepped."""
        attempt = start.payload["attempt"]
        for note in self.dispatched.get(start.payload["idempotencyKey"], []):
            if note["attempt"] == attempt:
                return float(note["at"])
        return None if start.execution in self.misdated else start.at

    def explained(self, takeover: Takeover) -> Takeover:
        """Adds the fault that hindered the owner of the attempt, a broker, or the process that took over."""
        began, at = takeover.began, takeover.at
        if began is None or at is None:
            takeover.fault = "not timed"
            return takeover
        name, life = self.lives.get(takeover.before.payload["owner"], (None, None))
        if life and "ended" in life and began <= life["ended"] <= at:
            takeover.fault = "death"
            takeover.since_fault_s = at - life["ended"]
            # A fault of the owner's next life counts too: the work may have been given to it, and
            # been lost on the way.
            takeover.is_undisturbed = not any(
                not (name in record["hinders"] and record["began"] <= life["ended"] <= record["ended"])
                for record in self.faults_of(self.brokers | self.executors, life["ended"], at)
            )
            return takeover
        margin = self.options.ack_wait_ms / 1000
        for record in self.faults_of(self.brokers | {name}, began - margin, at):
            takeover.fault = record["fault"]
            takeover.since_fault_s = at - max(began, record["began"])
            # A fault that hit the owner itself explains more than one that hit a broker.
            if name in record["hinders"]:
                break
        if takeover.fault is None:
            # A process that was cut off may act too late on a wake-up that another one has received
            # meanwhile.
            taker, _ = self.lives.get(takeover.event.payload["owner"], (None, None))
            for record in self.faults_of({taker}, began - margin, at):
                takeover.fault = f"{record['fault']} of the taker"
        return takeover

    def may_be_unanswered(self, first: Record, again: Record) -> bool:
        """True if a call may have been repeated because its answer was lost with a connection: of
        its worker, of its executor, or of a broker."""
        starts = self.starts.get(first["key"], [])
        owners = {self.lives.get(start.payload["owner"], (None,))[0] for start in starts}
        hindered = self.brokers | self.workers | owners
        return bool(self.faults_of(hindered, first["at"] - NOTICED_WITHIN_S, again["at"]))

    def action(self, note: Record) -> str:
        number = self.numbers.get(note["execution"])
        return "coupon" if number is None else self.plan(number).action_of(note["step"])

    def faults_of(self, names: AbstractSet[str | None], began: float, ended: float) -> list[Record]:
        return [
            record for record in self.records
            if record["began"] <= ended and felt_until(record) >= began and names & set(record["hinders"])
        ]  # fmt: skip


def felt_until(record: Record) -> float:
    """The end of a fault's effects. After a network fault, traffic is sent again after at most the
    time that the network was away."""
    lasted = record["ended"] - record["began"] if record["fault"] in NETWORK else 0
    return float(record["ended"] + lasted)


# The same exit code as in `worker.py`.
CLOSED_OUT = 3

# Events that may follow the end, because work that was under way is recorded when it is done.
AFTER_THE_END = {"execution.step.reported", "execution.step.completed"}


def end_of(events: list[Event]) -> Event | None:
    return next((event for event in events if event.is_end), None)


def code_of(end: Event) -> str | None:
    """The reason for an end, if it has one."""
    return end.payload.get("errorCode") or end.payload.get("cause")


# What must hold


def lost(evidence: Evidence) -> Iterator[str]:
    """Every submission that was acknowledged is in the log."""
    for execution, number in evidence.book.submitted.items():
        if execution not in evidence.executions:
            yield f"plan {number} was answered with {execution}, which is not in the log"


def one_each(evidence: Evidence) -> Iterator[str]:
    """A plan becomes one execution, however often it was sent, and no refused plan is in the log."""
    stored: defaultdict[int, set[str]] = defaultdict(set)
    for execution, number in evidence.numbers.items():
        stored[number].add(execution)
    for number, executions in stored.items():
        answered = evidence.book.by_number.get(number, set())
        if len(executions) > 1 or len(answered) > 1:
            yield f"plan {number} became several executions: {sorted(executions | answered)}"
        # An attempt without an answer may be stored after the next one was refused.
        if not answered and number not in evidence.book.unanswered:
            yield f"plan {number} was refused and is in the log: {sorted(executions)}"
    yield from evidence.book.broken


def commands_kept(evidence: Evidence) -> Iterator[str]:
    """Every acknowledged vote, start, draft and cancel is in the log."""
    names = {
        "execution.approve": "execution.approved", "execution.reject": "execution.rejected",
        "execution.cancel": "execution.cancel.requested", "execution.start": "execution.started",
        "plan.compile": "plan.drafted", "execution.signal": "execution.signalled",
        "execution.correct": "execution.step.corrected",
    }  # fmt: skip
    for told in evidence.book.commands:
        events = evidence.executions.get(told["execution"], [])
        step = told.get("step")
        name = names[told["operation"]]
        if not any(event.name == name and step in (None, event.step) for event in events):
            yield f"{told['operation']} of {told['execution']} was acknowledged and is not in the log"


def whole(evidence: Evidence) -> Iterator[str]:
    """Versions have no holes."""
    for execution, events in evidence.executions.items():
        if [event.version for event in events] != list(range(1, len(events) + 1)):
            yield f"{execution}: versions {[event.version for event in events]}"


def one_end(evidence: Evidence) -> Iterator[str]:
    """At most one recorded end per step key, one end per execution, and nothing begins after it."""
    for execution, events in evidence.executions.items():
        completed = Counter(event.step for event in events if event.name == "execution.step.completed")
        for step, count in completed.items():
            if count > 1:
                yield f"{execution}: `{step}` completed {count} times"
        ends = [index for index, event in enumerate(events) if event.is_end]
        after = events[ends[0] + 1 :] if ends else []
        if any(event.name not in AFTER_THE_END for event in after):
            yield f"{execution}: events after its end: {[str(event) for event in after]}"


def all_ended(evidence: Evidence) -> Iterator[str]:
    """Nothing is stuck: by the deadline everything had ended, and every client had seen it."""
    if evidence.still_open is None:
        yield "the read model did not say what was open at the deadline"
    for execution, item in (evidence.still_open or {}).items():
        yield f"{execution} was {item['status']} at the deadline"
    if evidence.at_work:
        yield f"{evidence.at_work} clients still waited at the deadline"
    for execution, events in evidence.executions.items():
        if end_of(events) is None:
            yield f"{execution} stands at: {events[-1]} ({len(events)} events)"


def none_ahead(evidence: Evidence) -> Iterator[str]:
    """No execution waits for an instant that only a stepped clock had."""
    for execution in sorted(evidence.ahead):
        events = evidence.executions[execution]
        shown = [str(event) for event in events if event.name.startswith("execution.step.")][-2:]
        yield f"{execution} did not go on after a clock was stepped back; its last steps: {shown}"


def none_left(evidence: Evidence) -> Iterator[str]:
    """Executions that were cancelled because nobody continued them were really waiting for their clients."""
    for execution in sorted(evidence.left):
        events = evidence.executions[execution]
        intent, names = events[0].payload, {event.name for event in events}
        waits_for_a_start = intent.get("start") == "manual" and "execution.start.requested" not in names
        waits_for_a_draft = intent.get("draft") is None and "plan.drafted" not in names
        if not (waits_for_a_start or waits_for_a_draft):
            yield f"{execution} did not go on by itself: {[str(event) for event in events]}"


def dispatches_stored(evidence: Evidence) -> Iterator[str]:
    """Every call has its stored start. It is repeated for the same attempt only if its answer may
    have been lost with a connection, and only if no person must be asked about that."""
    for key, notes in evidence.dispatched.items():
        started = {event.payload["attempt"] for event in evidence.starts.get(key, [])}
        calls = defaultdict(list)
        for note in sorted(notes, key=lambda note: note["at"]):
            calls[note["attempt"]].append(note)
        for attempt, made in calls.items():
            where = f"{notes[0]['execution']}/{notes[0]['step']}#{attempt}"
            if attempt not in started:
                yield f"{where} was called and its start is not in the log"
            for again in made[1:]:
                if evidence.action(again) not in REPEATABLE:
                    yield f"{where} was called {len(made)} times, and may not be"
                elif not evidence.may_be_unanswered(made[0], again):
                    yield f"{where} was called {len(made)} times without a reason"


def retries_stored(evidence: Evidence) -> Iterator[str]:
    """Every attempt after the first is a takeover, or follows a failure that announces another attempt."""
    for execution, events in evidence.executions.items():
        again = set()
        for event in events:
            if event.name == "execution.step.failed" and event.payload.get("nextAttemptAt"):
                again.add((event.step, event.payload["attempt"] + 1))
            if event.name != "execution.step.started":
                continue
            attempt = event.payload["attempt"]
            if attempt > 1 and not event.payload.get("takeover") and (event.step, attempt) not in again:
                yield f"{execution}: no reason for {event}"


def takeovers_explained(evidence: Evidence) -> Iterator[str]:
    """A takeover follows a fault that hit the owner of the attempt, a broker, or the process that
    took over."""
    for takeover in evidence.takeovers:
        if takeover.fault is None and takeover.began is not None:
            yield (
                f"{takeover.event.execution}: {takeover.event}, {takeover.took_s:.1f} s after "
                f"#{takeover.before.payload['attempt']} at {takeover.began - evidence.told_from:.1f} s"
            )


def takeovers_soon(evidence: Evidence) -> Iterator[str]:
    """The work of a killed process goes on after `ack_wait` if nothing hinders the other processes."""
    within = evidence.options.ack_wait_ms / 1000 + TAKEOVER_MARGIN_S
    for takeover in evidence.takeovers:
        if takeover.is_undisturbed and takeover.since_fault_s is not None and takeover.since_fault_s > within:
            yield f"{takeover.event.execution}: {takeover.event}, {takeover.since_fault_s:.1f} s after its death"


def answers_true(evidence: Evidence) -> Iterator[str]:
    """A stored output is the first answer to a call of the same step."""
    for execution, events in evidence.executions.items():
        keys = {event.step: event.payload["idempotencyKey"]
                for event in events if event.name == "execution.step.started"}  # fmt: skip
        for event in events:
            if event.name != "execution.step.completed" or event.payload["output"].get("answer") is None:
                continue
            output = event.payload["output"]
            called = {note["attempt"] for note in evidence.dispatched.get(output["key"], [])}
            if output["answer"] != 1 or output["key"] != keys[event.step] or output["attempt"] not in called:
                yield f"{execution}: {event} holds an answer to something else"


def approvals_heeded(evidence: Evidence) -> Iterator[str]:
    """No step that needs a person was started without an approval, or after a rejection."""
    for execution, number in evidence.numbers.items():
        plan = evidence.plan(number)
        approved, refused = set(), False
        for event in evidence.executions[execution]:
            if event.name == "execution.approved":
                approved.add(event.step)
            refused |= event.name == "execution.rejected"
            starts = event.name == "execution.step.started" and plan.action_of(str(event.step)) in ASSISTED
            if starts and (event.step not in approved or refused):
                yield f"{execution}: {event} without an approval"


def undone(evidence: Evidence) -> Iterator[str]:
    """A run that failed has undone what it did, the last step first, and a run that was completed nothing."""
    for execution, number in evidence.numbers.items():
        ways_back = {step["id"] for step in evidence.plan(number).steps if "compensate" in step}
        events = evidence.executions[execution]
        end = end_of(events)
        if not ways_back or end is None:
            continue
        before = events[: events.index(end)]
        done = [str(event.step) for event in before if event.name == "execution.step.completed"]
        done = [step for step in done if re.sub(r"-\d+$", "", step) in ways_back]
        back = [event.step for event in before if event.name == "execution.step.compensated"]
        tried = {event.step for event in before if event.name in ("execution.step.failed", "execution.step.skipped")}
        if end.name == "execution.completed" and back:
            yield f"{execution} was completed, and has undone {back}"
        elif end.name == "execution.failed":
            kept = [step for step in done if step not in back]
            # What could not be undone has a step of its own that says so.
            if any(not any(str(other).startswith(undoing_of(step)) for other in tried) for step in kept):
                yield f"{execution} has failed, and not undone {kept}"
            # What may have been done is undone too, once a person agrees.
            if [step for step in back if step in done] != [step for step in reversed(done) if step in back]:
                yield f"{execution} has undone {back} after {done}"


def undoing_of(step: str) -> str:
    """The step that undoes another one: `each-undo-1` for `each-1`."""
    return re.sub(r"(-\d+)?$", r"-undo\1", step, count=1)


def feeds_whole(evidence: Evidence) -> Iterator[str]:
    """Every live feed had each event once and in order, through all reconnections, up to the end."""
    for execution, versions in evidence.book.feeds.items():
        events = evidence.executions.get(execution, [])
        ends = [number for number, event in enumerate(events, 1) if event.is_end]
        is_complete = execution in evidence.book.followed
        count = (ends or [len(events)])[0] if is_complete else len(versions)
        if versions != list(range(1, count + 1)):
            yield f"{execution}: {versions} of {count}"


def read_models_equal(evidence: Evidence) -> Iterator[str]:
    """Both read models agree with the log on every execution, and with each other in every member."""
    for projector, rows in evidence.read_models.items():
        for execution, events in evidence.executions.items():
            end = end_of(events)
            row = rows.get(execution)
            if row is None:
                yield f"{projector}: {execution} is not listed"
                continue
            said = {
                "status": row["status"], "text": row.get("text"), "errorCode": row.get("errorCode"),
                "createdAt": instant(row["createdAt"]), "updatedAt": instant(row["updatedAt"]),
            }  # fmt: skip
            stored = {
                "status": STATUS[end.name] if end else row["status"],
                "text": events[0].payload.get("text"),
                "errorCode": code_of(end) if end else row.get("errorCode"),
                "createdAt": events[0].at, "updatedAt": events[-1].at,
            }  # fmt: skip
            for member, value in stored.items():
                if said[member] != value:
                    yield f"{projector}: {member} of {execution} is {said[member]}, not {value}"
        for execution in rows.keys() - evidence.executions.keys():
            yield f"{projector}: {execution} is not in the log"
    first, *others = evidence.read_models.items()
    for projector, rows in others:
        for execution in first[1].keys() & rows.keys():
            if rows[execution] != first[1][execution]:
                yield f"{execution}: {first[0]} says {first[1][execution]}, {projector} {rows[execution]}"


def ends_explained(evidence: Evidence) -> Iterator[str]:
    """A service or a worker ends by itself only by giving up, and only if a fault hindered it or a broker
    shortly before. A worker may also end because its answer was too large. A broker never ends by itself."""
    for process, life in evidence.ended_by_themselves:
        if process.role == "worker" and life["code"] == CLOSED_OUT:
            continue
        hindered = evidence.brokers | {process.name}
        since = life["ended"] - evidence.options.ack_wait_ms / 1000 - ENDS_WITHIN_S
        gave_up = process.role != "broker" and life["code"] == GAVE_UP
        if not gave_up or not evidence.faults_of(hindered, since, life["ended"]):
            at = life["ended"] - evidence.told_from
            yield f"{process.name} ended with {life['code']} at {at:.1f} s: see {process.log}"


def all_back(evidence: Evidence) -> Iterator[str]:
    """Every service came back by itself once faults had stopped."""
    yield from evidence.absent


def all_tried(evidence: Evidence) -> Iterator[str]:
    """Every kind of fault came, something was submitted, and no part of this script failed."""
    done = {record["fault"] for record in evidence.records}
    for name in evidence.kinds:
        if name not in done:
            yield f"`{name}` did not come: give it more minutes"
    if not evidence.book.submitted:
        yield "nothing was submitted"
    yield from evidence.crashes


def no_incidents(evidence: Evidence) -> Iterator[str]:
    """No message was poison, and no history was corrupt or forked."""
    for event in evidence.incidents:
        # A clock that is stepped by an hour passes over more runs than are made up for.
        if evidence.clocks_are_right or event.payload.get("code") != "SCHEDULE_MISSED":
            yield f"{event.name} {event.payload.get('code')}: {event.payload.get('cause')}"


def no_panics(evidence: Evidence) -> Iterator[str]:
    """No process panicked."""
    yield from evidence.panics


def replays(evidence: Evidence) -> Iterator[str]:
    """Replay decides everything as it is recorded."""
    if evidence.replay.returncode != 0:
        yield f"`controlplane replay --all` exits {evidence.replay.returncode}: {evidence.replay.stdout[-2000:]}"


CHECKS = (
    lost, one_each, commands_kept, whole, one_end, all_ended, none_ahead, none_left, dispatches_stored,
    retries_stored, takeovers_explained, takeovers_soon, answers_true, approvals_heeded, undone, feeds_whole,
    read_models_equal, ends_explained, all_back, all_tried, no_incidents, no_panics, replays,
)  # fmt: skip


def judge(evidence: Evidence) -> dict[str, list[str]]:
    return {check.__name__: list(check(evidence)) for check in CHECKS}


# Figures


def histogram(seconds: Iterable[float]) -> dict[str, int]:
    counts = [0] * (len(BUCKETS) + 1)
    for each in seconds:
        counts[bisect.bisect_left(BUCKETS, each)] += 1
    labels = [f"<= {bound:g} s" for bound in BUCKETS] + [f"> {BUCKETS[-1]:g} s"]
    return dict(zip(labels, counts, strict=True))


def since_faults(takeovers: Iterable[Takeover]) -> list[float]:
    return [each.since_fault_s for each in takeovers if each.since_fault_s is not None]


def figures(evidence: Evidence) -> dict[str, Any]:
    finished: Counter[str] = Counter()
    codes: Counter[str] = Counter()
    for events in evidence.executions.values():
        end = end_of(events)
        finished[STATUS[end.name] if end else "waiting"] += 1
        if end and (code := code_of(end)):
            codes[code] += 1
    per_key = Counter(len(notes) for notes in evidence.dispatched.values())
    extra: Counter[str] = Counter()
    overtaken = 0
    for key, notes in evidence.dispatched.items():
        starts = {event.payload["attempt"]: event for event in evidence.starts.get(key, [])}
        extra["askedAgain"] += len(notes) - len({note["attempt"] for note in notes})
        for note in notes:
            start = starts.get(note["attempt"])
            if start is not None and note["attempt"] > 1:
                extra["takeover" if start.payload.get("takeover") else "retry"] += 1
            later = starts.get(note["attempt"] + 1)
            if later is not None and later.payload.get("takeover") and note["at"] > later.at:
                overtaken += 1
    timed = [each for each in evidence.takeovers if each.is_timed]
    deaths = since_faults(each for each in timed if each.fault == "death")
    pauses = since_faults(each for each in timed if each.fault == "pause-executor")
    return {
        "submitted": len(evidence.book.submitted),
        "stored": len(evidence.executions),
        "storedUnacknowledged": len(evidence.executions.keys() - evidence.book.submitted.keys()),
        "finished": dict(finished),
        "failureCodes": dict(codes),
        "events": sum(map(len, evidence.executions.values())),
        "faults": dict(Counter(record["fault"] for record in evidence.records)),
        "keys": len(evidence.dispatched),
        "dispatches": sum(map(len, evidence.dispatched.values())),
        "keysByDispatches": {str(count): keys for count, keys in sorted(per_key.items())},
        "dispatchesBeyondOne": dict(extra),
        "dispatchesAfterTakeover": overtaken,
        "answersCutOff": sum(
            (key, note["attempt"]) not in evidence.answered
            for key, notes in evidence.dispatched.items()
            for note in notes
        ),
        "takeovers": len(evidence.takeovers),
        "takeoversNotTimed": len(evidence.takeovers) - len(timed),
        "takeoversFromUnhindered": sum(str(each.fault).endswith("of the taker") for each in evidence.takeovers),
        "takeoversByFault": dict(Counter(str(each.fault) for each in evidence.takeovers)),
        "takeoverSinceStart": histogram(each.took_s for each in timed),
        "takeoverSinceDeath": histogram(deaths),
        "takeoverSincePause": histogram(pauses),
        "takeoverSinceDeathUndisturbed": histogram(since_faults(each for each in timed if each.is_undisturbed)),
        "takeoverSinceDeathMaxS": round(max(deaths, default=0), 1),
        "takeoverSincePauseMaxS": round(max(pauses, default=0), 1),
        "answers": {f"{operation} {outcome}": count
                    for (operation, outcome), count in sorted(evidence.book.answers.items())},
    }  # fmt: skip
