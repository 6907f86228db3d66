"""One call of a governed function: its authorization, its arguments and the report of its outcome."""

import asyncio
import contextlib
import contextvars
import inspect
import json
import logging
import secrets
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import httpx

from .client import AsyncControlPlane, ControlPlane
from .errors import ControlPlaneError, Refused
from .flows import WITHOUT_OUTPUT, Flow, Flows
from .frameworks import Caller
from .masking import Masking
from .pausing import GraphRun, Run, Stopped, adapted_run, is_interruption, is_long_wait, loaded
from .results import find_unfinished, is_async_stream, is_stream, output_of
from .signature import Signature
from .values import is_same

WAIT_MS_MAX = 15_000
# A call that waits for an identical one can begin to need an approval meanwhile, and must then pause promptly.
PAUSABLE_WAIT_MS = 1000
# The error code after which a call keeps its approval.
INTERRUPTED = "CALLER_INTERRUPTED"
ERROR_CHARS_MAX = 1000

log = logging.getLogger("control_plane.local")
# Coroutines send their reports from these threads, so that neither a cancellation nor the end of a loop loses one.
_threads = ThreadPoolExecutor(thread_name_prefix="control-plane-report")


class NotAllowed(ControlPlaneError):
    """The function was not called. `decision` is `pending`, `denied` or `unknown`."""

    def __init__(self, decision: str, execution_id: str, message: str) -> None:
        self.decision = decision
        self.execution_id = execution_id
        super().__init__(decision.upper(), message)


@dataclass(frozen=True)
class Settings:
    """What a call takes from its `LocalTools` when it starts."""

    skill: str
    url: str | None
    token: str | Callable[[], str]
    http: httpx.Client
    proposal: dict[str, Any]
    raises: bool
    no_effect: tuple[type[Exception], ...]
    pause: bool


class LocalCall:
    def __init__(
        self, settings: Settings, action: str, signature: Signature, arguments: inspect.BoundArguments, caller: Caller
    ) -> None:
        self._settings = settings
        self._signature = signature
        self._arguments = arguments
        self._caller = caller
        self._plane = ControlPlane(settings.url, settings.token, http=settings.http)
        # An interrupted caller must not wait for an unreachable control plane.
        self._impatient = ControlPlane(settings.url, settings.token, http=settings.http, patience=0)
        self._inputs = signature.describe(arguments.arguments)
        self._masking = Masking(signature.proposal["input"])
        self._masking.inputs(self._inputs)
        self._request: dict[str, Any] = {"skillKey": settings.skill, "action": action, "inputs": self._inputs}
        self._ticket = {"token": secrets.token_hex(32)}
        # The note about an approver's correction.
        self._correction: str | None = None
        self._run = self._find_run()
        if run := self._run:
            self._request |= {"callId": run.call_id, "resume": run.is_resumed, "claim": not run.is_check}

    def run(self, function: Callable[..., Any], wait: float) -> Any:
        try:
            response = self._plane._run(self._authorize(self._plane._flows, wait))
        except KeyboardInterrupt:
            self._abandon()
            raise
        if response["decision"] != "allowed":
            substitute = self._substitute(response)
            is_awaited = self._signature.may_return_awaitable and isinstance(substitute, str)
            return AwaitableMessage(substitute) if is_awaited else substitute
        has_started = False
        try:
            self._correct(response["inputs"])
            has_started = True
            result = function(*self._arguments.args, **self._arguments.kwargs)
            items = list(result) if is_stream(result) and not inspect.isawaitable(result) else None
        except BaseException as error:
            self._fail(error, has_started)
            raise
        if isinstance(result, Future) or asyncio.isfuture(result):
            return self._follow(result)
        if inspect.isawaitable(result):
            return self._settle(lambda: result)
        if is_async_stream(result):
            return self._settle_stream(result)
        self._report(_outcome_of(result if items is None else items), self._plane)
        return self._returned(result, items, iter)

    async def run_async(self, function: Callable[..., Any], wait: float) -> Any:
        try:
            # Connections belong to one event loop, and frameworks may start a new loop for each run.
            async with AsyncControlPlane(self._settings.url, self._settings.token) as plane:
                response = await plane._run(self._authorize(plane._flows, wait))
        except asyncio.CancelledError:
            _start(self._abandon)
            raise
        if response["decision"] != "allowed":
            return self._substitute(response)
        try:
            self._correct(response["inputs"])
        except Exception as error:
            await self._fail_async(error, has_started=False)
            raise
        return await self._settle(lambda: function(*self._arguments.args, **self._arguments.kwargs))

    def _find_run(self) -> Run | None:
        adapted = adapted_run.get()
        if adapted is None:
            return self._caller.run(self._request) if self._settings.pause else None
        # A call from inside the adapted tool cannot pause, because that tool has started.
        if adapted.client:
            return None
        adapted.client = (self._settings.url, self._settings.token)
        return adapted

    def _authorize(self, flows: Flows, wait: float) -> Flow[Any]:
        """Waits for a decision, or until the run should pause."""
        run = self._run
        until = time.monotonic() + wait
        wait_ms_max = 0 if run else WAIT_MS_MAX
        while True:
            wait_ms = int(min(max(until - time.monotonic(), 0) * 1000, wait_ms_max))
            request = {**self._request, **self._ticket, "proposal": self._settings.proposal, "waitMs": wait_ms}
            response = yield from flows.ask("call.authorize", request)
            self._ticket["executionId"] = response["executionId"]
            if isinstance(run, GraphRun) and response.get("attempt") == 1:
                run.discard_answer()
            if response["decision"] != "pending" or time.monotonic() >= until:
                return response
            if run:
                if run.is_check or is_long_wait(response):
                    return response
                wait_ms_max = PAUSABLE_WAIT_MS

    def _pause_if_pending(self, response: dict[str, Any]) -> None:
        if self._run and self._run.is_check and not is_long_wait(response):
            raise Stopped
        if response["decision"] != "pending":
            return
        if self._run:
            self._run.pause(self._plane._flows.pending_call(response["executionId"]))
        if self._settings.pause:
            log.warning(
                "execution %s cannot pause its run: LangGraph requires a checkpointer, and OpenAI Agents requires "
                "`control_plane.openai_agents.function_tool`",
                response["executionId"],
            )

    def _abandon(self) -> None:
        """Ends a call that was interrupted during a request, which may have allowed it."""
        with contextlib.suppress(ControlPlaneError):
            if self._impatient._run(self._authorize(self._impatient._flows, 0))["decision"] == "allowed":
                error = "the agent was cancelled just before the call was allowed"
                code = INTERRUPTED if self._run else "NOT_RUN"
                failure = {"outcome": "failed", "errorCode": code, "error": error, "mayHaveBeenDone": False}
                self._report(failure, self._impatient)

    def _substitute(self, response: dict[str, Any]) -> Any:
        """Returns or raises the result of a call that must not run."""
        self._pause_if_pending(response)
        if response.get("hasRun"):
            self._correct(response["inputs"])
            result = self._caller.restored(self._signature.parse_result(response.get("output")))
            return self._returned(result, None, iter)
        reason = self._masking.text(response["reason"])
        if response["decision"] == "completed":
            output = response.get("output")
            if output == {}:
                log.warning("execution %s %s", response["executionId"], WITHOUT_OUTPUT)
            message = f"The call was not run again: {reason}. Its result: {json.dumps(output)}"
            return output if self._settings.raises else self._caller.note(message)
        message = f"The call was not run: {reason.rstrip('.')}."
        if response.get("isDuplicate"):
            message += " Do not repeat it, unless the user wants it done twice."
        elif response["decision"] == "pending":
            link = self._plane._flows.pending_call(response["executionId"])["url"]
            message += f" Give the user this link: {link} Repeat the call later with the same arguments."
        if self._settings.raises:
            raise NotAllowed(response["decision"], response["executionId"], message)
        return self._caller.failure(message)

    def _correct(self, allowed: dict[str, Any]) -> None:
        """Replaces the arguments that an approver has corrected."""
        if is_same(self._inputs, allowed):
            return
        self._correction = f"An approver changed the arguments to {json.dumps(self._masking.inputs(allowed))}."
        parsed = self._signature.parse(allowed)
        described = self._signature.describe(parsed)
        for name, requested in self._inputs.items():
            if name in allowed and is_same(requested, allowed[name]):
                continue
            # A validator or a default can make the value different from the approved one.
            is_decimal = isinstance(parsed[name], Decimal) and described[name] == str(allowed.get(name))
            if not is_decimal and not is_same(described[name], allowed.get(name)):
                value = json.dumps(self._masking.inputs(described)[name])
                raise ValueError(f"invalid correction: the tool's schema would change `{name}` to {value}")
            self._arguments.arguments[name] = parsed[name]

    async def _settle(self, start: Callable[[], Any]) -> Any:
        """Awaits a result until its work is finished, and reports it."""
        try:
            result = start()
            while inspect.isawaitable(result):
                awaited = result
                result = await awaited
                if result is awaited or asyncio.isfuture(result):
                    break
            replay: Callable[[list[Any]], Any] = _replay if is_async_stream(result) else iter
            items = None
            if is_async_stream(result):
                items = [item async for item in result]
            elif is_stream(result):
                items = list(result)
        except BaseException as error:
            await self._fail_async(error, has_started=True)
            raise
        if isinstance(result, Future) or asyncio.isfuture(result):
            return self._follow(result)
        # The result is read here, because it may belong to this thread.
        outcome = _outcome_of(result if items is None else items)
        await asyncio.shield(asyncio.wrap_future(_start(lambda: self._report(outcome, self._plane))))
        return self._returned(result, items, replay)

    async def _settle_stream(self, stream: Any) -> AsyncIterator[Any]:
        settled = await self._settle(lambda: stream)
        if isinstance(settled, str):
            yield settled
        elif settled is not stream:
            async for item in settled:
                yield item

    def _follow(self, future: Any) -> Any:
        """Reports the outcome of work that is already running, whether or not the caller waits for it."""

        def report(done: Any) -> None:
            error = asyncio.CancelledError() if done.cancelled() else done.exception()
            if error is None:
                self._report(_outcome_of(done.result()), self._plane)
            else:
                self._fail(error, has_started=True)

        future.add_done_callback(report)
        return future

    def _returned(self, result: Any, items: list[Any] | None, replay: Callable[[list[Any]], Any]) -> Any:
        """Returns what the caller receives. `items` are those of a stream, which has been read to its end."""
        output = result if items is None else items
        if self._correction and not self._settings.raises and find_unfinished(output) is None:
            return self._caller.annotated(self._correction, output)
        return replay(items) if items else result

    def _fail(self, error: BaseException, has_started: bool) -> None:
        plane = self._plane if isinstance(error, Exception) else self._impatient
        self._report(self._failure(error, has_started), plane)

    async def _fail_async(self, error: BaseException, has_started: bool) -> None:
        failure = self._failure(error, has_started)
        is_interrupted = not isinstance(error, Exception)
        reported = _start(lambda: self._report(failure, self._impatient if is_interrupted else self._plane))
        if not is_interrupted:
            await asyncio.shield(asyncio.wrap_future(reported))

    def _failure(self, error: BaseException, has_started: bool) -> dict[str, Any]:
        """Returns the report of an error, and adds the note about a correction to the error."""
        message = self._masking.text(str(error))[:ERROR_CHARS_MAX].encode(errors="replace").decode()
        is_unknown = has_started and not isinstance(error, self._settings.no_effect)
        if self._correction and isinstance(error, Exception):
            _append_note(error, self._correction)
        code = type(error).__name__
        if is_unknown and is_interruption(error):
            # The message is omitted, because it can contain a question for the user.
            message = f"the tool raised `{code}`, and its framework can call it again"
            return {"outcome": "failed", "errorCode": INTERRUPTED, "error": message, "mayHaveBeenDone": False}
        if is_unknown and isinstance(error, loaded("pydantic_ai.exceptions", "CallDeferred") or ()):
            return {"outcome": "completed", "output": "the tool deferred its result to the application"}
        failure: dict[str, Any] = {"outcome": "failed", "errorCode": code, "error": message or code}
        # After the tool's own error, the action's effect decides. A cancellation is not an `Exception`.
        return failure if is_unknown and isinstance(error, Exception) else failure | {"mayHaveBeenDone": is_unknown}

    def _report(self, outcome: dict[str, Any], plane: ControlPlane) -> None:
        """Never raises, because the function has already run and its result must not be lost."""
        try:
            try:
                plane._ask("call.report", {**self._ticket, **outcome}, None)
            except Refused as error:
                if error.status not in (400, 413) or "output" not in outcome:
                    raise
                output = f"the output was not stored: {error.message}"
                plane._ask("call.report", {**self._ticket, **outcome, "output": output}, None)
        except ControlPlaneError as error:
            log.warning("cannot report execution %s, so its outcome is unknown: %s", self._ticket["executionId"], error)


class AwaitableMessage(str, Coroutine[Any, Any, str]):
    """The message of a plain function that wraps a coroutine function. Its caller may or may not await the result."""

    def __await__(self) -> Generator[Any, None, str]:
        yield from ()
        return str(self)

    def send(self, value: Any) -> Any:
        raise StopIteration(str(self))

    def throw(self, error: Any, value: Any = None, traceback: Any = None) -> Any:
        raise error

    def close(self) -> None:
        """Does nothing, because no work has started."""


def _outcome_of(result: Any) -> dict[str, Any]:
    unfinished = find_unfinished(result)
    if unfinished is None:
        return {"outcome": "completed", "output": output_of(result)}
    error = f"the result contains a `{type(unfinished).__name__}`, which may still run: finish it before you return"
    return {"outcome": "failed", "errorCode": "RESULT_NOT_FINISHED", "error": error, "mayHaveBeenDone": True}


def _start(work: Callable[[], None]) -> Future[None]:
    return _threads.submit(contextvars.copy_context().run, work)


async def _replay(items: list[Any]) -> AsyncIterator[Any]:
    for item in items:
        yield item


def _append_note(error: Exception, note: str) -> None:
    """Extends the message if possible, because frameworks show a model only that. The exception keeps its type."""
    if error.args == (str(error),):
        error.args = (f"{error} ({note})",)
    elif isinstance(error, OSError) and error.strerror:
        error.strerror += f" ({note})"
    else:
        error.add_note(note)
