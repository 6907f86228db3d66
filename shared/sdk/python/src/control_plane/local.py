"""Governs functions that run in this process. Requires the extra `local`."""

import functools
import inspect
import json
import logging
import os
import secrets
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from decimal import Decimal
from typing import Any, TypeVar, cast

from pydantic_core import to_jsonable_python

from .client import AsyncControlPlane, ControlPlane
from .errors import ControlPlaneError, Refused
from .flows import Flow, Flows
from .signature import Signature

F = TypeVar("F", bound=Callable[..., Any])

WAIT_MS_MAX = 15_000
COROUTINE_WAIT_S = 120.0
ERROR_CHARS_MAX = 1000

log = logging.getLogger(__name__)


class NotAllowed(ControlPlaneError):
    """The function was not called. `decision` is `pending`, `denied` or `unknown`."""

    def __init__(self, decision: str, execution_id: str, message: str) -> None:
        self.decision = decision
        self.execution_id = execution_id
        super().__init__(decision.upper(), message)


class LocalTools:
    """The functions of one skill.

    `url` and `token` default to CONTROL_PLANE_URL and CONTROL_PLANE_TOKEN. A call that is not allowed returns a
    message for the model, or raises `NotAllowed` if `raises` is set. An exception leaves the outcome unknown, unless
    its type is in `no_effect`.

    A call waits up to `wait` seconds for approval. The default is 120 for a coroutine function, and 0 for a plain one:
    frameworks run that in a thread, which would keep waiting and then run it even if the agent was cancelled.
    """

    def __init__(
        self,
        skill: str,
        *,
        url: str | None = None,
        token: str | Callable[[], str] | None = None,
        wait: float | None = None,
        raises: bool = False,
        no_effect: tuple[type[Exception], ...] = (),
    ) -> None:
        self._no_effect = no_effect
        self._skill, self._url, self._own_token, self._wait, self._raises = skill, url, token, wait, raises
        self._task_token = ContextVar[str | None]("task_token", default=None)
        self._signatures: dict[str, Signature] = {}

    @contextmanager
    def task(self, token: str) -> Iterator[None]:
        """Makes the calls in this block part of a task. `token` comes from the operation `task.open`."""
        earlier = self._task_token.set(token)
        try:
            yield
        finally:
            self._task_token.reset(earlier)

    def govern(self, function: F, *, name: str | None = None, ignore: Collection[str] = ()) -> F:
        """Returns a function that runs only if policy allows it. Policy does not see the parameters in `ignore`."""
        action, signature = name or function.__name__, Signature(function, ignore)
        known = self._signatures.setdefault(action, signature)
        if known.proposal != signature.proposal:
            raise ValueError(f"`{action}` is already governed with another signature: pass a different `name`")

        @functools.wraps(function)
        def governed(*args: Any, **kwargs: Any) -> Any:
            plane = self._plane
            call = _Call(self, plane._flows, action, signature.bind(args, kwargs))
            if not plane._run(call.authorize(self._wait or 0)):
                return call.substitute
            try:
                result = function(*call.arguments.args, **call.arguments.kwargs)
            except Exception as error:
                plane._run(call.fail(error))
                raise
            return plane._run(call.complete(result))

        @functools.wraps(function)
        async def governed_async(*args: Any, **kwargs: Any) -> Any:
            # Connections belong to one event loop, and frameworks may start a new loop for each run.
            async with AsyncControlPlane(self._url, self._token) as plane:
                call = _Call(self, plane._flows, action, signature.bind(args, kwargs))
                if not await plane._run(call.authorize(COROUTINE_WAIT_S if self._wait is None else self._wait)):
                    return call.substitute
                try:
                    result = await function(*call.arguments.args, **call.arguments.kwargs)
                except Exception as error:
                    await plane._run(call.fail(error))
                    raise
                return await plane._run(call.complete(result))

        return cast(F, governed_async if inspect.iscoroutinefunction(function) else governed)

    @functools.cached_property
    def _plane(self) -> ControlPlane:
        return ControlPlane(self._url, self._token)

    def _token(self) -> str:
        token = self._task_token.get() or self._own_token or os.environ.get("CONTROL_PLANE_TOKEN")
        if not token:
            raise ControlPlaneError("NOT_CONFIGURED", "no token: use `task()`, `token` or CONTROL_PLANE_TOKEN")
        return token() if callable(token) else token


def _append_note(error: Exception, note: str) -> None:
    """Extends the message if possible, because frameworks show a model only that. The exception keeps its type."""
    if error.args == (str(error),):
        error.args = (f"{error} ({note})",)
    elif isinstance(error, OSError) and error.strerror:
        error.strerror += f" ({note})"
    else:
        error.add_note(note)


def _check_unchanged(name: str, parsed: Any, allowed: Any) -> None:
    """Rejects a value that a validator or a default has made different from the approved one."""
    value = to_jsonable_python(parsed)
    if value != allowed and not (isinstance(parsed, Decimal) and value == str(allowed)):
        raise ValueError(f"invalid correction: the tool's schema would change `{name}` to {json.dumps(value)}")


class _Call:
    """One call of a governed function."""

    def __init__(self, tools: LocalTools, flows: Flows, action: str, arguments: inspect.BoundArguments) -> None:
        self._tools, self._flows, self._action = tools, flows, action
        self._signature = tools._signatures[action]
        self._ticket = {"token": secrets.token_hex(32)}
        self.arguments = arguments
        # The result to return if the function must not run.
        self.substitute: Any = None
        self._corrected: dict[str, Any] | None = None

    def authorize(self, wait: float) -> Flow[bool]:
        """Waits for a decision, and returns whether to run the function."""
        proposal = {"actions": {name: it.proposal for name, it in self._tools._signatures.items()}}
        request: dict[str, Any] = {"skillKey": self._tools._skill, "action": self._action, "inputs": self._inputs()}
        request["proposal"] = proposal
        until = time.monotonic() + wait
        while True:
            wait_ms = int(min(max(until - time.monotonic(), 0) * 1000, WAIT_MS_MAX))
            response = yield from self._flows.ask("call.authorize", {**request, **self._ticket, "waitMs": wait_ms})
            self._ticket["executionId"] = response["executionId"]
            if response["decision"] != "pending" or time.monotonic() >= until:
                break
        if response["decision"] == "allowed":
            yield from self._apply(response["inputs"])
            return True
        if response["decision"] == "completed":
            output = response.get("output")
            message = f"The call was not run again: {response['reason']}. Its result: {json.dumps(output)}"
            self.substitute = output if self._tools._raises else message
            return False
        message = f"The call was not run: {response['reason'].rstrip('.')}."
        if response.get("isDuplicate"):
            message += " Do not repeat it, unless the user wants it done twice."
        elif response["decision"] == "pending":
            link = f"{self._flows.url}/executions/{response['executionId']}"
            message += f" Give the user this link: {link} Repeat the call later with the same arguments."
        if self._tools._raises:
            raise NotAllowed(response["decision"], response["executionId"], message)
        self.substitute = message
        return False

    def complete(self, result: Any) -> Flow[Any]:
        """Reports the result, and returns it. A model is also told about a correction."""
        try:
            output = to_jsonable_python(result, serialize_unknown=True, bytes_mode="base64", inf_nan_mode="strings")
        except ValueError as error:
            output = f"the output cannot be converted to JSON: {error}"
        yield from self._report({"outcome": "completed", "output": output})
        if self._corrected is None or self._tools._raises:
            return result
        return f"An approver changed the arguments to {json.dumps(self._corrected)}. The result: {json.dumps(output)}"

    def fail(self, error: Exception, *, may_have_been_done: bool = True) -> Flow[None]:
        failure = {"errorCode": type(error).__name__, "error": str(error)[:ERROR_CHARS_MAX]}
        is_unknown = may_have_been_done and not isinstance(error, self._tools._no_effect)
        yield from self._report({"outcome": "failed", **failure, "mayHaveBeenDone": is_unknown})
        if self._corrected is not None:
            _append_note(error, f"An approver changed the arguments to {json.dumps(self._corrected)}.")

    def _inputs(self) -> dict[str, Any]:
        return {name: to_jsonable_python(self.arguments.arguments[name]) for name in self._signature.names}

    def _apply(self, allowed: dict[str, Any]) -> Flow[None]:
        """Replaces the arguments that an approver has corrected, or that have changed during the wait."""
        current = self._inputs()
        if current == allowed:
            return
        changed = [name for name in current if name not in allowed or allowed[name] != current[name]]
        self._corrected = allowed
        try:
            parsed = self._signature.parse(allowed)
            for name in changed:
                _check_unchanged(name, parsed[name], allowed.get(name))
        except ValueError as error:
            yield from self.fail(error, may_have_been_done=False)
            raise
        self.arguments.arguments.update({name: parsed[name] for name in changed})

    def _report(self, outcome: dict[str, Any]) -> Flow[None]:
        """Never raises, because the function has already run and its result must not be lost."""
        try:
            try:
                yield from self._flows.ask("call.report", {**self._ticket, **outcome})
            except Refused as error:
                if error.status not in (400, 413) or "output" not in outcome:
                    raise
                output = f"the output was not stored: {error.message}"
                yield from self._flows.ask("call.report", {**self._ticket, **outcome, "output": output})
        except ControlPlaneError as error:
            log.warning("cannot report execution %s, so its outcome is unknown: %s", self._ticket["executionId"], error)
