"""The load: many kinds of intents, and the simulated people and platforms that act on them."""

import argparse
import json
import random
import re
import threading
import time
import uuid
from collections import Counter
from collections.abc import Iterable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlencode

from client import Answer, Client
from fleet import SUBMITTERS, WORKSPACE, Fleet

# Seconds between attempts to send a request or open a feed.
AGAIN_AFTER_S = (0.3, 1.5)
ENDS = {"execution.completed", "execution.failed"}

RETRY = {"maxAttempts": 8, "backoffMs": 100, "backoffMsMax": 1000}
# Longer than the takeover timeout. Otherwise the step would fail before a takeover.
TIMEOUT_MS = 30_000
# For steps whose worker responds late or never.
TIMEOUT_MS_SHORT = 2500

CORRECTED_MINOR = 4500

# The share of each kind of intent, in percent.
KINDS = {
    "sequence": 16, "wide": 10, "approve": 12, "reject": 5, "expire": 4, "cancel_blocked": 3,
    "cancel": 4, "wait": 8, "retry": 8, "misbehave": 12, "rude": 3, "deadline": 4, "manual": 5,
    "drafted": 3, "observe": 2, "faulty": 1, "mixed": 12, "corrected": 8,
}  # fmt: skip

# A step of a plan, as it is submitted.
Step = dict[str, Any]


def work(
    step: str,
    needs: Iterable[str] = (),
    action: str = "read",
    how: Iterable[str] = ("ok",),
    skill: str = "chaos.work",
    ms: int = 20,
    timeout: int = TIMEOUT_MS,
    **inputs: Any,
) -> Step:
    return {
        "id": step, "uses": f"{skill}/{action}", "needs": list(needs),
        "with": {"how": list(how), "ms": ms, **inputs}, "timeoutMs": timeout, "retry": RETRY,
    }  # fmt: skip


def wait(step: str, ms: int, needs: Iterable[str] = ()) -> Step:
    return {"id": step, "uses": "core.wait/wait", "needs": list(needs), "with": {"ms": ms}}


class Plan:
    """Everything that a client will do, derived from the seed in advance."""

    def __init__(self, seed: int, number: int) -> None:
        self.rng = rng = random.Random(f"{seed}/{number}")
        self.number = number
        self.who = SUBMITTERS[number % len(SUBMITTERS)]
        self.kind = rng.choices(list(KINDS), list(KINDS.values()))[0]
        self.key = str(uuid.UUID(int=rng.getrandbits(128))) if rng.random() < 0.6 else None
        self.repeats = self.key is not None and rng.random() < 0.3
        self.conflicts = self.key is not None and rng.random() < 0.15
        self.turn = rng.randrange(2)
        self.pause = rng.uniform(0, 3)
        self.vote: str | None = None
        self.cancels_at: str | None = None
        self.with_draft = True
        self.start = "auto"
        self.mode = "autonomous"
        self.deadline_s: float | None = None
        self.steps: list[Step] = getattr(self, self.kind)()

    def ms(self) -> int:
        """Returns a call duration. Half of the calls are short, and half are long enough to be hit by a fault."""
        return self.rng.randint(5, 300) if self.rng.random() < 0.5 else self.rng.randint(1000, 6000)

    def sequence(self) -> list[Step]:
        count = self.rng.randint(2, 4)
        ids = [f"s{number}" for number in range(count)]
        return [
            work(step, ids[number - 1 : number] if number else (), ms=self.ms())
            for number, step in enumerate(ids)
        ]

    def wide(self) -> list[Step]:
        ids = [f"w{number}" for number in range(self.rng.randint(3, 6))]
        first = work("first")
        sides = [work(step, ["first"], action="note", ms=self.ms()) for step in ids]
        last = work("last", ids)
        # The last step's inputs are known only after the others finish, so it is evaluated a second time.
        last["with"]["seen"] = {"$from": f"/steps/{ids[0]}/output/key"}
        return [first, *sides, last]

    def approve(self) -> list[Step]:
        self.vote = "approve"
        pay: dict[str, Any] = {"action": "pay", "minor": 700, "currency": "EUR"}
        effect = self.rng.choice([pay, {"action": "erase"}])
        return [work("look"), work("act", ["look"], ms=self.ms(), **effect), work("tell", ["act"])]

    def reject(self) -> list[Step]:
        self.vote = "reject"
        return [work("act", action=self.rng.choice(["pay", "erase"]))]

    def expire(self) -> list[Step]:
        return [work("side"), work("act", action="hurry")]

    def cancel_blocked(self) -> list[Step]:
        self.cancels_at = "execution.step.blocked"
        return [work("act", action="pay")]

    def cancel(self) -> list[Step]:
        self.cancels_at = "execution.started"
        self.pause = self.rng.uniform(0, 0.8)
        return [work("slow", ms=900), wait("pause", 5000), work("after", ["pause", "slow"])]

    def wait(self) -> list[Step]:
        short = wait("short", self.rng.randint(200, 1800))
        long = wait("long", self.rng.randint(2200, 9000), ["short"])
        return [short, long, work("after", ["long"])]

    def retry(self) -> list[Step]:
        # Takeovers count as attempts, so a takeover may skip a failure but never adds one.
        errors = ["error"] * self.rng.randint(1, 4)
        return [work("again", how=[*errors, "ok"]), work("after", ["again"])]

    def misbehave(self) -> list[Step]:
        how = self.rng.choice(["twice", "late", "never", "garbage", "wrong", "big", "refuse"])
        timeout = TIMEOUT_MS_SHORT if how in ("late", "never") else TIMEOUT_MS
        return [work("odd", how=[how, "ok"], timeout=timeout), work("after", ["odd"])]

    def rude(self) -> list[Step]:
        return [work("rude", skill="chaos.rude", how=["huge", "ok"], timeout=TIMEOUT_MS_SHORT), work("after", ["rude"])]

    def deadline(self) -> list[Step]:
        self.deadline_s = self.rng.uniform(3, 8)
        return [work("first"), wait("long", self.rng.choice([1000, 15_000]), ["first"])]

    def manual(self) -> list[Step]:
        self.start = "manual"
        return [work("first"), work("second", ["first"], action="note", ms=self.ms())]

    def drafted(self) -> list[Step]:
        self.with_draft = False
        return [work("first"), work("second", ["first"])]

    def mixed(self) -> list[Step]:
        """A condition, a list and an external message. The last step often fails, which rolls back all the others."""
        self.vote = "approve"
        compensation = work("", action="note", how=["error", "ok"] if self.rng.random() < 0.3 else ["ok"])
        del compensation["id"], compensation["needs"]
        each = {**work("each", ["look"], action="note", ms=self.ms()), "forEach": [1, 2, 3], "maxParallel": 2}
        each["with"]["item"] = {"$item": ""}
        gate = {"id": "gate", "uses": "core.signal/wait", "needs": ["look"], "with": {"name": "go"}}
        skipped = {**work("skipped", ["gate"], action="erase"), "when": "steps.gate.output.data == 0"}
        pay = work("pay", ["gate"], action="pay", minor=700, currency="EUR")
        last = work("last", ["each", "pay"], how=[self.rng.choice(["ok", "refuse", "refuse"])])
        return [
            work("look"), {**each, "compensate": compensation}, gate, {**last, "after": ["skipped"]},
            skipped, {**pay, "compensate": compensation},
        ]  # fmt: skip

    def corrected(self) -> list[Step]:
        """A payment that an approver corrects. The next step fails, so it is refunded."""
        self.vote = "correct"
        refund = work("", action="note", minor=9000)
        del refund["id"], refund["needs"]
        pay = work("pay", action="pay", minor=9000, currency="EUR", ms=self.ms())
        return [{**pay, "compensate": refund}, work("last", ["pay"], how=["refuse"])]

    def action_of(self, step: str) -> str:
        """Returns the action of a step, which may be a list item's step or a compensation."""
        for planned in self.steps:
            if re.fullmatch(re.escape(planned["id"]) + r"(-\d+)?", step):
                return str(planned["uses"]).rpartition("/")[2]
            if re.fullmatch(re.escape(planned["id"]) + r"-undo(-\d+)?", step):
                return str(planned["compensate"]["uses"]).rpartition("/")[2]
        raise KeyError(step)

    def observe(self) -> list[Step]:
        self.mode = "observe"
        return [work("never-run", action="erase")]

    def faulty(self) -> list[Step]:
        return [work("one", ["nowhere"]), work("one", action="no-such")]

    def body(self) -> dict[str, Any]:
        body: dict[str, Any] = {
            "workspaceId": WORKSPACE, "text": f"chaos {self.number}: {self.kind}",
            "start": self.start, "mode": self.mode,
        }  # fmt: skip
        if self.with_draft:
            body["draft"] = {"steps": self.steps}
        if self.deadline_s:
            due = datetime.fromtimestamp(time.time() + self.deadline_s, UTC)
            body["deadlineAt"] = due.isoformat(timespec="milliseconds").replace("+00:00", "Z")
        return body


class Vote(NamedTuple):
    execution: str
    step: str
    by: str
    shown: dict[str, Any] | None  # the inputs in the approver's list


class Book:
    """The responses that clients received. The log is checked against them."""

    def __init__(self, path: Path) -> None:
        self.file = open(path, "w", encoding="utf-8")
        self.lock = threading.Lock()
        self.submitted: dict[str, int] = {}  # by execution: the plan's number
        self.by_number: dict[int, set[str]] = {}  # by plan: the executions in its responses
        self.commands: list[dict[str, Any]] = []  # acknowledged votes, cancels, starts, drafts
        self.feeds: dict[str, list[int]] = {}  # by execution: versions in order of arrival
        self.answers: Counter[tuple[str, str]] = Counter()
        self.broken: list[str] = []
        self.votes: list[Vote] = []  # every approval that was sent, whether or not it was acknowledged
        self.corrections: set[tuple[str, str, str]] = set()  # execution, step and author of each one that was sent
        self.unanswered: set[int] = set()
        self.followed: set[str] = set()  # executions whose feed was read to its end

    def note(self, operation: str, number: int, answer: Answer, execution: str | None = None, **more: Any) -> None:
        told = {
            "at": round(time.time(), 3), "operation": operation, "number": number,
            "status": answer.status, "code": answer.code, "execution": execution, **more,
        }  # fmt: skip
        with self.lock:
            outcome = str(answer.status) if answer.is_done else str(answer.code)
            self.answers[operation, outcome] += 1
            self.file.write(json.dumps(told) + "\n")
            if not answer.is_done:
                return
            if operation == "intent.submit":
                assert execution, "an accepted intent has an execution"
                self.submitted[execution] = number
                self.by_number.setdefault(number, set()).add(execution)
            else:
                self.commands.append(told)

    def breaks(self, text: str) -> None:
        with self.lock:
            self.broken.append(text)

    def close(self) -> None:
        self.file.close()


class Story(threading.Thread):
    """A client, from submitting its intent until the execution finishes."""

    def __init__(self, plan: Plan, client: Client, book: Book, over: threading.Event) -> None:
        super().__init__(daemon=True)
        self.plan = plan
        self.client = client
        self.book = book
        self.over = over
        self.turn = plan.turn

    def run(self) -> None:
        plan = self.plan
        body = plan.body()
        answer = self.submit(body)
        if answer is None or not answer.is_done:
            return
        self.execution = answer.body["executionId"]
        self.intent = answer.body["intentId"]
        if plan.repeats:
            self.submit(body)
        if plan.conflicts:
            self.conflict(body)
        self.follow()

    def submit(self, body: dict[str, Any]) -> Answer | None:
        """Submits an intent. With an idempotency key, it is retried until there is a response.

        Without a key it is sent only once, because a retry would create another intent.
        """
        while not self.over.is_set():
            answer = self.ask("intent.submit", body, key=self.plan.key)
            execution = answer.body.get("executionId")
            self.book.note("intent.submit", self.plan.number, answer, execution)
            if not answer.may_do_better:
                return answer
            # This request may still be stored, regardless of the response to the next one.
            self.book.unanswered.add(self.plan.number)
            if self.plan.key is None:
                return None
            self.pause()
        return None

    def conflict(self, body: dict[str, Any]) -> None:
        other = {**body, "text": body["text"] + ", and more"}
        answer = self.ask("intent.submit", other, key=self.plan.key)
        if answer.is_done:
            self.book.breaks(f"plan {self.plan.number}: a different body with the same key was accepted")
        with self.book.lock:
            self.book.answers["another body", str(answer.code)] += 1

    def ask(self, operation: str, body: dict[str, Any], who: str | None = None, key: str | None = None) -> Answer:
        self.turn += 1
        return self.client.command(who or self.plan.who, operation, body, self.turn, key)

    def pause(self) -> None:
        self.over.wait(self.plan.rng.uniform(*AGAIN_AFTER_S))

    def follow(self) -> None:
        """Follows the execution's feed. After an interruption, resumes at the same position on any instance."""
        after = None
        versions = self.book.feeds.setdefault(self.execution, [])
        while not self.over.is_set():
            self.turn += 1
            for item in self.client.feed(self.plan.who, self.execution, after, self.turn):
                if item is None:
                    self.book.followed.add(self.execution)
                    return
                after, event = item
                versions.append(int(event["aggregateversion"]))
                name = event["type"].removeprefix("controlPlane.")
                self.react(name, event["data"], after)
                if name in ENDS or (name == "plan.rejected" and event["data"].get("final")):
                    self.book.followed.add(self.execution)
                    return
                if self.over.is_set():
                    return
            self.pause()

    def react(self, name: str, data: dict[str, Any], position: str | None) -> None:
        plan = self.plan
        execution = {"executionId": self.execution}
        if plan.cancels_at == name:
            time.sleep(plan.pause)
            self.until_answered("execution.cancel", {**execution, "cancelledBy": plan.who})
        elif name == "execution.step.blocked" and plan.vote:
            time.sleep(plan.pause)
            self.cast(data, position)
        elif name == "execution.step.started" and data["stepId"] == "gate":
            time.sleep(plan.pause)
            self.until_answered("execution.signal", {**execution, "name": "go", "data": 1})
        elif name == "plan.verified" and plan.start == "manual":
            self.until_answered("execution.start", {**execution, "planId": data["planId"]})
        elif name == "plan.draft.requested":
            draft = {"intentId": self.intent, "draft": {"steps": plan.steps}, "plannerModel": "chaos"}
            self.until_answered("plan.compile", {**execution, **draft})

    def cast(self, blocked: dict[str, Any], position: str | None) -> None:
        ballot = {
            "executionId": self.execution, "stepId": blocked["stepId"], "blockId": blocked["blockId"],
            "planHash": blocked["planHash"], "inputsDigest": blocked["inputsDigest"],
        }  # fmt: skip
        if self.plan.vote == "reject":
            reason = {"rejectedBy": "approver", "reason": "it is only a drill"}
            self.until_answered("execution.reject", {**ballot, **reason}, "approver")
            return
        shown = self.shown(blocked["blockId"], position)
        if shown is None:
            # For example, a late result withdraws the request to approve a compensation. Its successor is in the feed.
            return
        is_corrected = self.plan.vote == "correct"
        if is_corrected and shown["minor"] != CORRECTED_MINOR:
            self.book.corrections.add((self.execution, blocked["stepId"], "corrector"))
            change = {"inputs": shown | {"minor": CORRECTED_MINOR}, "reason": "half of it was returned"}
            del ballot["planHash"]
            self.until_answered("execution.correct", ballot | change, "corrector")
            return
        # The author of a correction tries first, and must be rejected.
        for who in ["corrector", "approver"] if is_corrected else ["approver"]:
            self.book.votes.append(Vote(self.execution, blocked["stepId"], who, shown))
            self.until_answered("execution.approve", {**ballot, "approvedBy": who}, who)

    def shown(self, block: str, position: str | None) -> dict[str, Any] | None:
        """Returns the inputs that approvers see for the request opened at `position`, or None if it is closed."""
        path = "/v1/approvals?" + urlencode({"executionId": self.execution, "atLeast": position})
        while not self.over.is_set():
            self.turn += 1
            answer = self.client.query("approver", path, self.turn)
            if answer.is_done:
                items = answer.body["items"]
                return next((item["inputs"] for item in items if item["approval"]["blockId"] == block), None)
            self.pause()
        return None

    def until_answered(self, operation: str, body: dict[str, Any], who: str | None = None) -> None:
        """Retries a command until it gets a response. A repeated command has the same effect and response."""
        while not self.over.is_set():
            answer = self.ask(operation, body, who)
            step = body.get("stepId")
            self.book.note(operation, self.plan.number, answer, self.execution, step=step)
            if not answer.may_do_better:
                return
            self.pause()


class Load:
    def __init__(self, options: argparse.Namespace, fleet: Fleet, root: Path) -> None:
        self.options = options
        self.client = Client(fleet)
        self.book = Book(root / "answers.jsonl")
        self.over = threading.Event()
        self.stories: list[Story] = []

    def run(self, until: float) -> int:
        """Submits intents at random times, at the configured average rate."""
        rng = random.Random(f"{self.options.seed}/arrivals")
        next_at = time.time()
        number = 0
        while (next_at := next_at + rng.expovariate(self.options.load)) < until:
            time.sleep(max(0, next_at - time.time()))
            story = Story(Plan(self.options.seed, number), self.client, self.book, self.over)
            story.start()
            self.stories.append(story)
            number += 1
        self.stories = [story for story in self.stories if story.is_alive()]
        return number

    def finish(self) -> None:
        self.over.set()
        for story in self.stories:
            story.join(timeout=30)
        self.book.close()
