"""A worker that serves a skill's actions over NATS by calling handler functions."""

import asyncio
import contextlib
import inspect
import json
import logging
import os
import signal
import ssl
import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any, TypeAlias, TypeVar

from . import broker_url
from .client import AsyncControlPlane
from .errors import ControlPlaneError
from .flows import Ticket
from .memory import Memory

try:
    import nats
    from jsonschema.validators import Draft202012Validator, validator_for
    from nats.aio.client import Client
    from nats.aio.msg import Msg
    from nats.errors import Error as NatsError

    from . import chunks
except ImportError as missing:
    raise ImportError("missing worker dependencies: pip install 'control-plane-client[worker]'") from missing

log = logging.getLogger("control_plane.worker")

# The worker disconnects after three intervals of silence, because the broker's host can fail without notice.
PING_INTERVAL_S = 3
CONNECTED_WITHIN_S = 5
# A call that cannot start within this time is returned. The control plane sends it again for up to 15 minutes, unless
# it has been held or cancelled.
START_WINDOW_S = 1
BUSY = json.dumps(
    {
        "error": {"code": "WORKER_BUSY", "message": "the worker is busy with other calls", "retryable": True},
        "unavailable": {"waitMs": 15 * 60 * 1000},
    }
)
LATE = json.dumps(
    {
        "error": {"code": "CALL_LATE", "message": "the call reached the worker too late to start", "retryable": True},
        "unavailable": json.loads(BUSY)["unavailable"],
    }
)
BUSY_FOR_OLD_EXECUTORS = json.dumps({"error": json.loads(BUSY)["error"]})
OTHER_VERSION = json.dumps(
    {
        "error": {"code": "NOT_SERVED", "message": "this worker runs another version of the skill", "retryable": False},
        "unavailable": json.loads(BUSY)["unavailable"],
    }
)
# The number of cancellations that are kept. A call that a cancellation has overtaken arrives within seconds.
CANCELLATIONS_MAX = 1024
# Effect types that the control plane retries when the outcome is unknown.
REPEATABLE = {"read", "write"}


class Failure(Exception):
    """Raised by a handler to report that the effect did not occur."""

    def __init__(self, code: str, message: str, *, retryable: bool = False) -> None:
        super().__init__(f"{code}: {message}")
        self.code = code
        self.message = message
        self.retryable = retryable


class OutcomeUnknown(Failure):
    """Raised by a handler to report an error after which the effect may have occurred."""


@dataclass(frozen=True)
class Accepted:
    """A response indicating that the call will complete asynchronously. Create it with `Call.accept`."""

    within_s: float


@dataclass(frozen=True)
class Call:
    inputs: dict[str, Any]
    # The idempotency key, identical for every retry of an effect. Pass it to the system that performs the effect.
    key: str
    skill: str
    action: str
    execution_id: str
    step_id: str
    run_id: str
    attempt: int
    # True if an earlier call with this key was interrupted and may have taken effect.
    may_have_been_done: bool
    ticket: Ticket = field(repr=False)
    # W3C trace context.
    traceparent: str | None = None
    # Set once the call is cancelled. The handler can then stop early, and raise `Failure` if nothing has happened.
    cancelled: threading.Event = field(default_factory=threading.Event, repr=False, compare=False)

    def accept(self, within_s: float) -> Accepted:
        """Indicates that the work continues after the response. Report the outcome with `Worker.report`."""
        return Accepted(within_s)


Output: TypeAlias = Mapping[str, Any] | Accepted | None
Function: TypeAlias = Callable[[Call], Output | Awaitable[Output]]
F = TypeVar("F", bound=Function)


@dataclass(frozen=True)
class Action:
    function: Function
    validator: Any
    may_repeat: bool
    is_read: bool


class Worker:
    """Runs handlers for the executor's calls, once per idempotency key.

    `memory` is the path of a file that preserves call outcomes across restarts. `manifests` are the skills' manifests,
    as files or objects. They are used to validate inputs and look up entry points. The broker address and credentials
    default to CONTROL_PLANE_NATS_URL, CONTROL_PLANE_NATS_USER, CONTROL_PLANE_NATS_PASSWORD_FILE and
    CONTROL_PLANE_NATS_CA_FILE. Without a password, credentials in the URL are used. `plane` is the client that reports
    the outcome of accepted calls. It defaults to an `AsyncControlPlane` with default settings.
    """

    def __init__(
        self,
        *,
        memory: str | Path | None = None,
        manifests: Sequence[str | Path | Mapping[str, Any]] = (),
        workspace: str = "demo",
        url: str | None = None,
        user: str | None = None,
        password: str | None = None,
        tls: ssl.SSLContext | None = None,
        plane: AsyncControlPlane | None = None,
        calls_max: int = 64,
    ) -> None:
        self._memory = Memory(memory)
        self._manifests = {manifest["skill"]["key"]: manifest for manifest in map(_manifest, manifests)}
        self._workspace = workspace
        self._url = broker_url.parse(url or os.environ.get("CONTROL_PLANE_NATS_URL", "nats://127.0.0.1:4222"))
        self._user = user or os.environ.get("CONTROL_PLANE_NATS_USER", "worker")
        self._password = password
        # A runner sets this, so that its code never handles a call that was planned for other code.
        self._version = os.environ.get("CONTROL_PLANE_SKILL_VERSION")
        self._tls = tls
        self._plane = plane
        self._calls_max = calls_max
        # Keyed by entry point, then by skill and action. The key "" holds the fallback for actions without a handler.
        self._actions: dict[str, dict[str, Action]] = {}
        self._slots = asyncio.Semaphore(calls_max)
        self._at_work: set[asyncio.Task[None]] = set()
        self._threads = ThreadPoolExecutor(calls_max, "worker")
        # The number of disconnects. The broker allows a response only on the connection that received the call.
        self._connection = 0
        # The running calls, by idempotency key.
        self._running: dict[str, Call] = {}
        # The idempotency key and the attempt of each recent cancellation.
        self._cancelled: deque[tuple[str, int]] = deque(maxlen=CANCELLATIONS_MAX)
        # The end of the start window of each call that has just been returned as late, by idempotency key.
        self._late: dict[str, float] = {}

    def action(
        self,
        name: str,
        *,
        entry_point: str | None = None,
        input: Mapping[str, Any] | None = None,
        may_repeat: bool | None = None,
    ) -> Callable[[F], F]:
        """Registers a handler for an action, such as `support.refunds/refund`, or for a whole entry point.

        An entry point is written like `nats:support-refunds`. For a skill without a manifest, `entry_point` defaults to
        the skill key with each `.` replaced by `-`. `input` is a JSON Schema. `may_repeat` allows the handler to run
        again after an interruption. Set it if the handler changes nothing or first checks whether its effect has
        already occurred. With a manifest, it defaults to true for `read` and `write` effects.
        """
        skill, _, action = name.partition("/")
        described: Mapping[str, Any] = {}
        if name.startswith("nats:"):
            entry_point, name = name, ""
        elif not skill or not action:
            raise ControlPlaneError("UNKNOWN_ACTION", f"`{name}` is neither `skill/action` nor `nats:entry-point`")
        else:
            described = self._described(skill, action)
            if entry_point is None:
                known = self._manifests.get(skill)
                entry_point = known["skill"]["entryPoint"] if known else skill.replace(".", "-")
        schema = described.get("input") if input is None else input
        validator = None
        if schema is not None:
            checks = validator_for(schema, default=Draft202012Validator)
            checks.check_schema(dict(schema))
            validator = checks(schema)
        if may_repeat is None:
            may_repeat = described.get("effect") in REPEATABLE
        actions = self._actions.setdefault(entry_point.removeprefix("nats:"), {})

        def add(function: F) -> F:
            actions[name] = Action(function, validator, may_repeat, described.get("effect") == "read")
            return function

        return add

    def run(self) -> None:
        """Serves until SIGTERM or Ctrl-C, then finishes the calls already received."""
        logging.basicConfig(level=logging.INFO, format="%(levelname).1s %(name)s: %(message)s")
        logging.getLogger("nats").setLevel(logging.CRITICAL)  # The worker logs these errors itself.
        logging.getLogger("httpx").setLevel(logging.WARNING)
        asyncio.run(self._run())

    async def _run(self) -> None:
        stop = asyncio.Event()
        loop = asyncio.get_running_loop()

        def told(number: int) -> None:
            stop.set()
            loop.remove_signal_handler(number)  # A second signal terminates the process immediately.

        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, told, number)
        await self.serve(stop)

    async def serve(self, stop: asyncio.Event) -> None:
        """Serves until `stop` is set, then finishes the calls already received."""
        if not self._actions:
            raise ControlPlaneError("NO_ACTIONS", "the worker has no handlers: add one with `@worker.action(…)`")
        closed = asyncio.Event()
        stopping = asyncio.create_task(stop.wait())
        connecting = asyncio.create_task(self._connect(closed))
        try:
            await asyncio.wait({connecting, stopping}, return_when=asyncio.FIRST_COMPLETED)
            if not connecting.done():
                return
            client = await connecting
            skills = [f"cp.skill.{self._workspace}.{name}" for name in self._actions]
            # Only one worker has the call, so these subscriptions join no queue group.
            for subject in skills:
                await client.subscribe(f"{subject}.cancel", cb=partial(self._cancel, client, f"{subject}.cancel"))
            # The first subjects tell the executor that this worker supports large calls.
            served = [subject + chunks.OFFERS for subject in skills] + skills
            # Calls are distributed among the workers in a queue group.
            calls = [await client.subscribe(it, "worker", partial(self._take, client, it)) for it in served]
            await client.flush()
            log.info("serving %s of workspace %s", ", ".join(self._actions), self._workspace)
            closing = asyncio.create_task(closed.wait())
            await asyncio.wait({closing, stopping}, return_when=asyncio.FIRST_COMPLETED)
            closing.cancel()
            if closed.is_set():
                raise ControlPlaneError("CONNECTION_CLOSED", f"{self._url} closed the connection permanently")
            # Close each subscription after receiving everything that the broker has sent to it.
            for subscription in calls if client.is_connected else []:
                try:
                    await subscription.drain()
                except NatsError as error:
                    log.warning("in-flight calls may not get a response: %r", error)
            while self._at_work:
                await asyncio.wait(self._at_work)
            if client.is_connected:
                with contextlib.suppress(NatsError):
                    await client.flush()
            await client.close()
            log.info("stopped")
        finally:
            stopping.cancel()
            connecting.cancel()

    async def report(self, key: str, outcome: Mapping[str, Any] | Failure, *, attempt: int | None = None) -> None:
        """Reports the outcome of an accepted call: its output, or the reason its effect did not occur.

        Any process that uses the same `memory` file can call this method. `attempt` is the call's `attempt`, which
        tells it apart from a repetition with the same key.
        """
        if isinstance(outcome, OutcomeUnknown):
            raise ControlPlaneError("INVALID_OUTCOME", "an unknown outcome cannot be reported: let the call expire")
        ticket = self._memory.ticket(key)
        if ticket is None:
            raise ControlPlaneError("UNKNOWN_CALL", f"no recorded call has the key {key}")
        told: dict[str, Any] = {"outcome": "completed", "output": outcome}
        if isinstance(outcome, Failure):
            told = {"outcome": "failed", "errorCode": outcome.code, "error": outcome.message}
            told["retryable"] = outcome.retryable
        answer = None if isinstance(outcome, Failure) else chunks.to_remember(json.dumps({"output": outcome}))
        expired = self._memory.expired_ticket(key, attempt, answer)
        if answer is not None or expired is None:
            self._memory.end(key, "failed" if answer is None else "done", answer)
        try:
            await self._send_report(expired or ticket, told)
        except ControlPlaneError as error:
            if answer is not None or expired is None or error.code != "STEP_NOT_IN_FLIGHT":
                raise
            log.warning("key=%.12s: the failure was attributed to an expired call, so the step keeps waiting", key)

    async def _send_report(self, ticket: Ticket, told: dict[str, Any]) -> None:
        if self._plane is not None:
            await self._plane.report(ticket, told)
        else:
            async with AsyncControlPlane() as plane:
                await plane.report(ticket, told)

    def _described(self, skill: str, action: str) -> Mapping[str, Any]:
        """Returns the manifest's definition of an action."""
        if skill not in self._manifests:
            return {}
        actions: Mapping[str, Any] = self._manifests[skill].get("metadata", {}).get("actions", {})
        if action not in actions:
            there = ", ".join(actions)
            raise ControlPlaneError("UNKNOWN_ACTION", f"`{skill}` has no action `{action}` (available: {there})")
        described: Mapping[str, Any] = actions[action]
        return described

    async def _connect(self, closed: asyncio.Event) -> Client:
        said = set()

        async def on_error(error: Exception) -> None:
            # The client retries indefinitely. Log each distinct error once.
            if repr(error) not in said:
                said.add(repr(error))
                log.warning("connection to %s: %s", self._url, error)

        async def on_disconnected() -> None:
            self._connection += 1

        async def on_reconnected() -> None:
            said.clear()
            log.info("reconnected")

        async def on_closed() -> None:
            closed.set()

        password, tls = self._password, self._tls
        credentials: str | None = None
        if password is None and (path := os.environ.get("CONTROL_PLANE_NATS_PASSWORD_FILE")):
            password = Path(path).read_text().strip()
            if "BEGIN NATS USER JWT" in password:
                password, credentials = None, path
        if tls is None and (path := os.environ.get("CONTROL_PLANE_NATS_CA_FILE")):
            tls = ssl.create_default_context(cafile=path)
        user, token = self._user, None
        if not password and not credentials:
            user, password, token = self._url.user or user, self._url.password, self._url.token
        return await nats.connect(
            self._url.addresses,
            user=user,
            password=password,
            token=token,
            user_credentials=credentials,
            tls=tls,
            name="worker",
            inbox_prefix=f"_INBOX_{user}",
            error_cb=on_error,
            disconnected_cb=on_disconnected,
            reconnected_cb=on_reconnected,
            closed_cb=on_closed,
            connect_timeout=CONNECTED_WITHIN_S,
            max_reconnect_attempts=-1,
            reconnect_time_wait=0.5,
            ping_interval=PING_INTERVAL_S,
            max_outstanding_pings=2,
        )

    async def _take(self, client: Client, subject: str, message: Msg) -> None:
        if message.subject != subject or not message.reply.startswith(chunks.CALLER_INBOX):
            log.warning("rejected a message on %s: not a call from the executor", subject)
            return
        task = asyncio.create_task(self._admit(client, message, self._connection))
        self._at_work.add(task)
        task.add_done_callback(self._ended)

    async def _cancel(self, client: Client, subject: str, message: Msg) -> None:
        if message.subject != subject or not message.reply.startswith(chunks.CALLER_INBOX):
            log.warning("rejected a message on %s: not from the executor", subject)
            return
        body = json.loads(message.data)
        key, attempt = body["idempotencyKey"], body["attempt"]
        self._cancelled.append((key, attempt))
        if (call := self._running.get(key)) and call.attempt <= attempt:
            call.cancelled.set()
        await client.publish(message.reply)

    def _time_to_start(self, message: Msg) -> float | None:
        """Returns what is left of a call's start window, or None if it has used too much of it on the way."""
        headers, now = message.headers or {}, time.monotonic()
        age = max(0.0, time.time() - float(headers.get("Cp-Sent-At", "inf")) / 1000)
        if age <= START_WINDOW_S / 2:
            return START_WINDOW_S - age
        self._late = {key: end for key, end in self._late.items() if now < end}
        key = headers.get("Idempotency-Key", "")
        # A call that follows this worker's own reply was sent after it, whatever the clocks say.
        if key in self._late:
            return self._late[key] - now
        self._late[key] = now + START_WINDOW_S
        return None

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._at_work.discard(task)
        if not task.cancelled() and (error := task.exception()):
            log.error("failed to respond to a call: %r", error, exc_info=error)

    async def _admit(self, client: Client, message: Msg, connection: int) -> None:
        """Runs a call once there is room for it, or returns it to the control plane."""
        time_to_start = self._time_to_start(message)
        if time_to_start is None:
            log.info("returned a call, because it arrived too late or this machine's clock is ahead")
            await chunks.send(client, message, LATE.encode())
            return
        try:
            async with asyncio.timeout(time_to_start):
                await self._slots.acquire()
        except TimeoutError:
            log.info("returned a call, because %s calls are running", self._calls_max)
            can_wait = "native" in (message.headers or {}).get("Cp-Accepts", "")
            await chunks.send(client, message, (BUSY if can_wait else BUSY_FOR_OLD_EXECUTORS).encode())
            return
        try:
            await self._answer(client, message, connection)
        finally:
            self._slots.release()

    async def _answer(self, client: Client, message: Msg, connection: int) -> None:
        if message.subject.split(".")[4:] == ["chunks"]:
            message = await chunks.receive(client, message)
        try:
            answer = await self._once(message)
        except Failure as failure:
            error = {"code": failure.code, "message": failure.message, "retryable": failure.retryable}
            if isinstance(failure, OutcomeUnknown):
                error["mayHaveBeenDone"] = True
            answer = json.dumps({"error": error})
        # After a disconnect, the call is sent again and answered from the stored outcome.
        if answer is not None and connection == self._connection:
            await chunks.send(client, message, answer.encode())

    async def _once(self, message: Msg) -> str | None:
        """Returns the response to a call, or None if any response could be wrong."""
        body = _read(message, self._workspace)
        if self._version and body.get("version") != self._version:
            return OTHER_VERSION
        key, name = body["idempotencyKey"], f"{body['skill']}/{body['action']}"
        actions = self._actions[message.subject.rsplit(".", 1)[-1]]
        action = actions.get(name) or actions.get("")
        if action is None:
            raise Failure("UNKNOWN_ACTION", f"this worker has no handler for `{name}`")
        _check(action, body["inputs"])
        headers = message.headers or {}
        ticket = Ticket(executionId=body["executionId"], stepId=body["stepId"], token=headers.get("Cp-Token", ""))
        if key not in self._running and any(it == key and body["attempt"] <= last for it, last in self._cancelled):
            raise Failure("CALLED_OFF", "the call was cancelled before it started")
        # The caller stops waiting at the deadline, so a call must not start after it.
        in_time = datetime.fromisoformat(body["deadline"]).timestamp() > time.time()
        then = self._memory.begin(
            key, body["runId"], ticket, may_repeat=action.may_repeat, may_act=in_time, attempt=body["attempt"]
        )
        if then.do == "answer":
            return then.answer
        if then.do == "nothing":
            log.warning(
                "%s key=%.12s not started: %s", name, key,
                "an earlier call was interrupted and may have taken effect, so an operator must decide" if in_time
                else "the deadline has passed, or this machine's clock is ahead",
            )  # fmt: skip
            return None
        call = Call(
            inputs=body["inputs"], key=key, skill=body["skill"], action=body["action"],
            execution_id=body["executionId"], step_id=body["stepId"], run_id=body["runId"], attempt=body["attempt"],
            may_have_been_done=then.is_in_doubt, ticket=ticket, traceparent=headers.get("traceparent"),
        )  # fmt: skip
        self._running[key] = call
        try:
            answer = await self._act(action, call)
        except Failure as failure:
            self._memory.end(key, "unknown" if isinstance(failure, OutcomeUnknown) else "failed")
            log.info("%s key=%.12s attempt=%s: %s", name, key, call.attempt, failure)
            raise
        except BaseException:
            # Send no response, because the outcome is unknown.
            self._memory.end(key, "unknown")
            log.exception("%s key=%.12s raised an exception; raise `Failure` if the effect did not occur", name, key)
            return None
        finally:
            self._running.pop(key, None)
        log.info("%s key=%.12s attempt=%s: done", name, key, call.attempt)
        return answer

    async def _act(self, action: Action, call: Call) -> str:
        if inspect.iscoroutinefunction(action.function):
            output = await action.function(call)
        else:
            output = await asyncio.get_running_loop().run_in_executor(self._threads, action.function, call)
            if inspect.isawaitable(output):
                output = await output
        if isinstance(output, Accepted):
            accepted = json.dumps({"accepted": {"expiresAfterMs": round(output.within_s * 1000)}})
            return self._memory.accepted(call.key, accepted, output.within_s)
        answer = _reply(output or {})
        if action.is_read and len(answer) > chunks.INLINE_BYTES_MAX:
            # This state lets a repeated call run again, which is harmless for a read.
            self._memory.end(call.key, "failed")
        else:
            self._memory.end(call.key, "done", chunks.to_remember(answer))
        return answer


def _reply(output: Mapping[str, Any]) -> str:
    """Returns the reply for a handler's output. The handler has had its effect, so it must not run again."""
    try:
        return json.dumps({"output": output})
    except (TypeError, ValueError) as cause:
        message = f"the handler finished, but its output cannot be converted to JSON: {cause}"
        error = {"code": "OUTPUT_NOT_JSON", "message": message, "retryable": False, "mayHaveBeenDone": True}
        return json.dumps({"error": error})


def _manifest(given: str | Path | Mapping[str, Any]) -> Mapping[str, Any]:
    manifest: Mapping[str, Any] = given if isinstance(given, Mapping) else json.loads(Path(given).read_text())
    return manifest


def _read(message: Msg, workspace: str) -> dict[str, Any]:
    try:
        body: dict[str, Any] = json.loads(message.data)
        texts = ["idempotencyKey", "skill", "action", "workspace", "executionId", "stepId", "runId", "deadline"]
        is_call = all(isinstance(body[name], str) for name in texts) and isinstance(body["inputs"], dict)
    except (ValueError, KeyError, TypeError) as error:
        raise Failure("INVALID_REQUEST", f"not a skill call: {error!r}") from None
    if not is_call or (message.headers or {}).get("Idempotency-Key", body["idempotencyKey"]) != body["idempotencyKey"]:
        raise Failure("INVALID_REQUEST", "not a skill call: a field has the wrong type, or the idempotency keys differ")
    if body["workspace"] != workspace:
        raise Failure("INVALID_REQUEST", f"this worker serves the workspace {workspace}")
    return body


def _check(action: Action, inputs: dict[str, Any]) -> None:
    """Rejects inputs that do not match the schema. The messages omit the inputs, which may be confidential."""
    if action.validator is None:
        return
    faults = [
        f"{fault.json_path} violates `{fault.validator}: {json.dumps(fault.validator_value)[:200]}`"
        for fault in action.validator.iter_errors(inputs)
    ]
    if faults:
        raise Failure("INVALID_INPUTS", "; ".join(sorted(faults)))
