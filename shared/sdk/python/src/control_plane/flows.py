"""The logic shared by both clients, without I/O: each flow yields requests and receives their responses.

A flow can also yield a number of seconds to sleep. As a result, the synchronous and asynchronous clients differ in only
a few lines.
"""

import json
import logging
import os
import random
import time
import uuid
from collections.abc import Callable, Generator, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Literal, TypeAlias, TypedDict, TypeVar

from .errors import ControlPlaneError, ExecutionFailed, Refused, StillRunning, Unreachable
from .operations import ApprovalSummary, ExecutionRecord, Mode
from .pausing import PendingCall, current_run, is_long_wait
from .tools import Tool, arguments_of, as_data, tools, uses_of

T = TypeVar("T")

log = logging.getLogger("control_plane")

# The response timeout. Some operations wait up to 10 s for another service's decision.
ANSWERED_WITHIN_S = 30.0
# A feed sends data every 15 s, so a longer silence means that the connection is lost.
FEED_SILENCE_S = 45.0
# How long the submission of a call waits for its result, before the client follows the feed instead.
SUBMIT_WAIT_S = 1.0
# Raising an error instead would invite the caller to repeat a call that took effect.
WITHOUT_OUTPUT = "took effect, but its response was lost, so its output is empty and may not match its schema"
# HTTP statuses of transient errors.
PASSING = {429, 502, 503, 504}
ENDED = {"completed", "failed", "rejected", "corrupt"}


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    headers: Mapping[str, str]
    body: bytes | None = None
    # The read timeout, in seconds.
    timeout: float = ANSWERED_WITHIN_S
    # Receives each chunk of a feed and returns whether to continue reading.
    take: Callable[[bytes], bool] | None = None


@dataclass(frozen=True)
class Answer:
    status: int
    headers: Mapping[str, str]
    body: bytes = b""


Flow: TypeAlias = Generator[Request | float, Any, T]


@dataclass(frozen=True)
class Outcome:
    """A completed execution."""

    execution: ExecutionRecord
    # Outputs by step ID. Empty if the caller is not allowed to read other principals' payloads.
    outputs: dict[str, Any]


class Ticket(TypedDict):
    """The credential for reporting the outcome of a call. Protect it like a password."""

    executionId: str
    stepId: str
    token: str


class Feed:
    """The position in a stream of server-sent events."""

    def __init__(self, position: str | None) -> None:
        self.position = position
        self._next = position
        self._rest = b""

    def take(self, part: bytes) -> None:
        # Only `\n` ends a line here. Strings inside an event may contain other line terminators.
        *lines, self._rest = (self._rest + part).split(b"\n")
        for line in lines:
            if line.startswith(b"id: "):
                self._next = line[4:].decode()
            elif not line:
                self.position = self._next


class Flows:
    def __init__(
        self, url: str | None, token: str | Callable[[], str] | None, workspace: str | None, patience: float
    ) -> None:
        self.url = (url or _setting("CONTROL_PLANE_URL", "url")).rstrip("/")
        if not self.url.startswith(("http://", "https://")):
            raise ControlPlaneError("NOT_CONFIGURED", f"invalid URL `{self.url}`: use http:// or https://")
        self._token = token or _setting("CONTROL_PLANE_TOKEN", "token")
        self._workspace = workspace
        self._patience = patience
        self._me: dict[str, Any] = {}

    def ask(self, operation: str, input: Any = None, idempotency_key: str | None = None) -> Flow[Any]:
        headers = {"Content-Type": "application/json"}
        if idempotency_key is not None:
            headers["Idempotency-Key"] = idempotency_key
        body = json.dumps(input or {}).encode()
        return _read((yield from self._send(Request("POST", f"/v1/{operation}", headers, body))))

    def me(self) -> Flow[dict[str, Any]]:
        if not self._me:
            self._me = _read((yield from self._send(Request("GET", "/v1/me", {}))))
        return self._me

    def submit(
        self,
        text: str,
        draft: Mapping[str, Any] | None,
        playbook: str | None,
        params: Mapping[str, Any] | None,
        mode: Mode | None,
        idempotency_key: str | None,
    ) -> Flow[str]:
        intent: dict[str, Any] = {"text": text}
        if draft is not None:
            intent["draft"] = draft
        if playbook is not None:
            intent["metadata"] = {"playbook": playbook, "params": params or {}}
        if mode is not None:
            intent["mode"] = mode
        return str((yield from self._submit(intent, idempotency_key))["executionId"])

    def _submit(self, intent: Mapping[str, Any], idempotency_key: str | None) -> Flow[Any]:
        workspace = self._workspace or (yield from self.me())["workspace"]
        # Retries use the same key, so a lost response does not create a second execution.
        key = idempotency_key or str(uuid.uuid4())
        return (yield from self.ask("intent.submit", {"workspaceId": workspace, **intent}, key))

    def wait(self, execution_id: str, timeout: float | None, result: Any = None) -> Flow[Outcome]:
        """`result` is the finished execution, if its submission has already returned it."""
        until = None if timeout is None else time.monotonic() + timeout
        told = result or (yield from self._told(execution_id, None))
        while told["execution"]["status"] not in ENDED:
            feed = Feed(told.get("position"))
            while (yield from self._follow(execution_id, feed, until)):
                if until is not None and time.monotonic() >= until:
                    now = yield from self.ask("execution.get", {"executionId": execution_id})
                    raise StillRunning(execution_id, now["execution"].get("waitingFor", []))
            told = yield from self._told(execution_id, feed.position)
        execution: ExecutionRecord = told["execution"]
        outputs = {step["stepId"]: step["output"] for step in told.get("values", []) if "output" in step}
        if execution["status"] != "completed":
            raise ExecutionFailed(execution, outputs)
        for step in execution.get("steps", []):
            if "resolved" in step and step["resolved"]["resolution"] == "done" and outputs.get(step["id"]) == {}:
                log.warning("step %s of execution %s %s", step["id"], execution_id, WITHOUT_OUTPUT)
        return Outcome(execution, outputs)

    def pending_call(self, execution_id: str) -> PendingCall:
        return {"executionId": execution_id, "url": f"{self.url}/executions/{execution_id}"}

    def wait_to_resume(self, calls: Iterable[PendingCall], timeout: float | None) -> Flow[None]:
        until = None if timeout is None else time.monotonic() + timeout
        for call in calls:
            yield from self._wait_until(call["executionId"], lambda it: "caller" in it.get("waitingFor", ()), until)

    def _wait_until(self, execution_id: str, condition: Callable[[Any], bool], until: float | None) -> Flow[bool]:
        """Checks a condition after each event of an execution. Returns False if the execution finishes first."""
        query = {"executionId": execution_id}
        while True:
            found = yield from self.ask("execution.get", query)
            execution = found["execution"]
            if execution["status"] in ENDED:
                return False
            if condition(execution):
                return True
            if until is not None and time.monotonic() >= until:
                raise StillRunning(execution_id, execution.get("waitingFor", []))
            feed = Feed(found.get("position"))
            yield from self._follow(execution_id, feed, until, stops_at_event=True)
            if feed.position:
                query["atLeast"] = feed.position

    def _follow(self, execution_id: str, feed: Feed, until: float | None, stops_at_event: bool = False) -> Flow[bool]:
        """Reads the feed on one connection. Returns False once the execution has finished and all events are read."""
        silence = FEED_SILENCE_S
        if until is not None:
            silence = max(0.1, min(silence, until - time.monotonic()))

        def take(part: bytes) -> bool:
            feed.take(part)
            if stops_at_event and feed.position != began:
                return False
            # The next read could overrun the deadline. If so, reconnect with a shorter read timeout.
            return until is None or until - time.monotonic() > 0.9 * silence

        began = feed.position
        headers = {} if began is None else {"Last-Event-ID": began}
        path = f"/v1/executions/{execution_id}/events"
        answer = yield from self._send(Request("GET", path, headers, timeout=silence, take=take))
        if answer.status == 204:
            return False
        if feed.position == began and (until is None or time.monotonic() < until):
            yield 0.2
        return True

    def _told(self, execution_id: str, position: str | None) -> Flow[Any]:
        asked = {"executionId": execution_id, **({"atLeast": position} if position else {})}
        try:
            return (yield from self.ask("execution.get", {**asked, "includePayloads": True}))
        except Refused as refused:
            if refused.code != "FORBIDDEN":
                raise
            return (yield from self.ask("execution.get", asked))

    def tools(self, text: str | None, skill: str | None) -> Flow[list[Tool]]:
        given = {"text": text, "skillKey": skill}
        return tools((yield from self._all("action.list", {name: value for name, value in given.items() if value})))

    def call(
        self,
        tool: str | Tool,
        arguments: Mapping[str, Any] | str,
        text: str | None,
        timeout: float | None,
        idempotency_key: str | None,
        pause: bool = False,
    ) -> Flow[Any]:
        uses = tool.uses if isinstance(tool, Tool) else tool
        if "/" not in uses:
            uses = uses_of(uses, (yield from self._all("action.list", {})))
        draft = {"steps": [{"id": "call", "uses": uses, "with": as_data(arguments_of(uses, arguments))}]}
        began, wait_s = time.monotonic(), SUBMIT_WAIT_S if timeout is None else min(max(timeout, 0), SUBMIT_WAIT_S)
        intent = {"text": text or f"Call {uses}", "draft": draft, "waitMs": int(wait_s * 1000)}
        run = current_run(draft) if pause else None
        if pause and run is None:
            message = "`pause` requires a Pydantic AI tool, or a LangGraph graph with a checkpointer"
            raise ControlPlaneError("NOT_CONFIGURED", message)
        submitted = yield from self._submit(intent, idempotency_key or (run.call_id if run else None))
        if run and "result" not in submitted:
            until = None if timeout is None else began + timeout
            if (yield from self._wait_until(submitted["executionId"], is_long_wait, until)):
                run.pause(self.pending_call(submitted["executionId"]))
        left = None if timeout is None else timeout - (time.monotonic() - began)
        return (yield from self.wait(submitted["executionId"], left, submitted.get("result"))).outputs.get("call")

    def approvals(self, everyones: bool) -> Flow[list[ApprovalSummary]]:
        return (yield from self._all("approval.list", {"all": everyones}))

    def vote(self, operation: Literal["approve", "reject"], approval: ApprovalSummary, why: str | None) -> Flow[None]:
        """Votes on exactly the plan and inputs that the approval shows."""
        voter = (yield from self.me())["id"]
        seen = {name: approval["approval"][name] for name in ("blockId", "planHash", "inputsDigest")}
        step = {"executionId": approval["executionId"], "stepId": approval["stepId"], **seen}
        if operation == "approve":
            yield from self.ask("execution.approve", {**step, "approvedBy": voter, **({"note": why} if why else {})})
        else:
            yield from self.ask("execution.reject", {**step, "rejectedBy": voter, "reason": why})

    def report(self, ticket: Ticket, outcome: Mapping[str, Any]) -> Flow[None]:
        yield from self.ask("execution.step.report", {**ticket, **outcome})

    def _all(self, operation: str, input: Mapping[str, Any]) -> Flow[list[Any]]:
        items: list[Any] = []
        cursor: dict[str, str] = {}
        while True:
            page = yield from self.ask(operation, {**input, "limit": 500, **cursor})
            items.extend(page["items"])
            if "nextCursor" not in page:
                return items
            cursor = {"cursor": page["nextCursor"]}

    def _send(self, request: Request) -> Flow[Answer]:
        """Retries a request until it gets a response. The control plane deduplicates repeated commands."""
        until = time.monotonic() + self._patience
        pause = 0.1
        while True:
            token = self._token() if callable(self._token) else self._token
            headers = {**request.headers, "Authorization": f"Bearer {token}"}
            passing: ControlPlaneError
            after = 0.0
            try:
                answer: Answer = yield Request(**{**vars(request), "headers": headers})
                if answer.status < 300:
                    return answer
                passing = _refusal(answer)
                if answer.status not in PASSING:
                    raise passing
                seconds = answer.headers.get("retry-after", "")
                after = float(seconds) if seconds.isdigit() else 0.0
            except Unreachable as lost:
                passing = lost
            # Jitter keeps clients that were disconnected together from reconnecting at the same time.
            after = max(after, pause * random.uniform(0.5, 1))
            if time.monotonic() + after > until:
                raise passing
            yield after
            pause = min(2 * pause, 5.0)


def _setting(name: str, argument: str) -> str:
    if value := os.environ.get(name):
        return value
    raise ControlPlaneError("NOT_CONFIGURED", f"pass `{argument}` or set {name}")


def _read(answer: Answer) -> Any:
    try:
        return json.loads(answer.body)
    except ValueError:
        raise Refused("NOT_JSON", "the response is not from the API: check the URL", status=answer.status) from None


def _refusal(answer: Answer) -> Refused:
    try:
        problem = json.loads(answer.body)
        return Refused(
            problem["code"], problem["detail"], status=answer.status, findings=problem.get("findings", [])
        )
    except (ValueError, KeyError, TypeError):
        said = answer.body[:200].decode(errors="replace").strip()
        return Refused(f"HTTP_{answer.status}", said or "no reason given", status=answer.status)

