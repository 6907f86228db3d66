"""The synchronous and asynchronous clients."""

import asyncio
import time
from collections.abc import Callable, Iterable, Mapping
from types import TracebackType
from typing import Any, Self, TypeVar

import httpx

from .errors import Unreachable
from .flows import Answer, Flow, Flows, Outcome, Request, Ticket
from .operations import ApprovalSummary, Asks, AsksAsync, Mode
from .pausing import PendingCall
from .tools import Tool

T = TypeVar("T")

CONNECTED_WITHIN_S = 10.0


class ControlPlane(Asks):
    """A synchronous, thread-safe client.

    `url` and `token` default to CONTROL_PLANE_URL and CONTROL_PLANE_TOKEN. For a token that expires, pass a function:
    it is called for each request. `patience` is how long, in seconds, a request is retried while the API is
    unavailable.
    """

    def __init__(
        self,
        url: str | None = None,
        token: str | Callable[[], str] | None = None,
        *,
        workspace: str | None = None,
        patience: float = 60.0,
        http: httpx.Client | None = None,
    ) -> None:
        self._flows = Flows(url, token, workspace, patience)
        self._http = http or httpx.Client()

    def submit(
        self,
        text: str,
        *,
        draft: Mapping[str, Any] | None = None,
        playbook: str | None = None,
        params: Mapping[str, Any] | None = None,
        mode: Mode | None = None,
        idempotency_key: str | None = None,
    ) -> str:
        """Submits an intent and returns its execution ID. Reusing an idempotency key returns the same execution."""
        return self._run(self._flows.submit(text, draft, playbook, params, mode, idempotency_key))

    def wait(self, execution_id: str, *, timeout: float | None = None) -> Outcome:
        """Waits for an execution to finish. Raises `ExecutionFailed`, or `StillRunning` after `timeout` seconds."""
        return self._run(self._flows.wait(execution_id, timeout))

    def wait_to_resume(self, calls: Iterable[PendingCall], *, timeout: float | None = None) -> None:
        """Waits until each call of a paused run can run, or has ended. Raises `StillRunning` after `timeout`."""
        self._run(self._flows.wait_to_resume(calls, timeout))

    def tools(self, text: str | None = None, *, skill: str | None = None) -> list[Tool]:
        """Returns the installed actions as tool definitions for a language model."""
        return self._run(self._flows.tools(text, skill))

    def call(
        self,
        tool: str | Tool,
        arguments: Mapping[str, Any] | str,
        *,
        text: str | None = None,
        timeout: float | None = None,
        idempotency_key: str | None = None,
        pause: bool = False,
    ) -> Any:
        """Runs a model's tool call through the control plane and returns the output.

        With `pause`, a call that waits for an approver or a hold pauses its LangGraph or Pydantic AI run.
        """
        return self._run(self._flows.call(tool, arguments, text, timeout, idempotency_key, pause))

    def approvals(self, *, everyones: bool = False) -> list[ApprovalSummary]:
        """Lists the approvals pending the caller's vote, or all pending approvals if `everyones` is true."""
        return self._run(self._flows.approvals(everyones))

    def approve(self, approval: ApprovalSummary, note: str | None = None) -> None:
        self._run(self._flows.vote("approve", approval, note))

    def reject(self, approval: ApprovalSummary, reason: str) -> None:
        self._run(self._flows.vote("reject", approval, reason))

    def report(self, ticket: Ticket, outcome: Mapping[str, Any]) -> None:
        """Reports the outcome of an accepted call. `Worker.report` does this for the worker's own calls."""
        self._run(self._flows.report(ticket, outcome))

    def _ask(self, operation: str, input: Any, idempotency_key: str | None) -> Any:
        return self._run(self._flows.ask(operation, input, idempotency_key))

    def close(self) -> None:
        self._http.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _run(self, flow: Flow[T]) -> T:
        answer: Answer | Unreachable | None = None
        try:
            while True:
                step = flow.throw(answer) if isinstance(answer, Unreachable) else flow.send(answer)
                if isinstance(step, Request):
                    answer = self._send(step)
                else:
                    time.sleep(step)
                    answer = None
        except StopIteration as done:
            result: T = done.value
            return result

    def _send(self, request: Request) -> Answer | Unreachable:
        try:
            with self._http.stream(**_arguments(self._flows.url, request)) as response:
                if request.take is None or response.status_code != 200:
                    return Answer(response.status_code, response.headers, response.read())
                try:
                    for part in response.iter_bytes():
                        if not request.take(part):
                            break
                except httpx.TransportError:
                    pass  # The feed resumes on a new connection.
                return Answer(response.status_code, response.headers)
        except httpx.TransportError as error:
            return _unreachable(self._flows.url, error)


class AsyncControlPlane(AsksAsync):
    """An asyncio client with the same methods and arguments as `ControlPlane`."""

    def __init__(
        self,
        url: str | None = None,
        token: str | Callable[[], str] | None = None,
        *,
        workspace: str | None = None,
        patience: float = 60.0,
        http: httpx.AsyncClient | None = None,
    ) -> None:
        self._flows = Flows(url, token, workspace, patience)
        self._http = http or httpx.AsyncClient()

    async def submit(
        self,
        text: str,
        *,
        draft: Mapping[str, Any] | None = None,
        playbook: str | None = None,
        params: Mapping[str, Any] | None = None,
        mode: Mode | None = None,
        idempotency_key: str | None = None,
    ) -> str:
        return await self._run(self._flows.submit(text, draft, playbook, params, mode, idempotency_key))

    async def wait(self, execution_id: str, *, timeout: float | None = None) -> Outcome:
        return await self._run(self._flows.wait(execution_id, timeout))

    async def wait_to_resume(self, calls: Iterable[PendingCall], *, timeout: float | None = None) -> None:
        await self._run(self._flows.wait_to_resume(calls, timeout))

    async def tools(self, text: str | None = None, *, skill: str | None = None) -> list[Tool]:
        return await self._run(self._flows.tools(text, skill))

    async def call(
        self,
        tool: str | Tool,
        arguments: Mapping[str, Any] | str,
        *,
        text: str | None = None,
        timeout: float | None = None,
        idempotency_key: str | None = None,
        pause: bool = False,
    ) -> Any:
        return await self._run(self._flows.call(tool, arguments, text, timeout, idempotency_key, pause))

    async def approvals(self, *, everyones: bool = False) -> list[ApprovalSummary]:
        return await self._run(self._flows.approvals(everyones))

    async def approve(self, approval: ApprovalSummary, note: str | None = None) -> None:
        await self._run(self._flows.vote("approve", approval, note))

    async def reject(self, approval: ApprovalSummary, reason: str) -> None:
        await self._run(self._flows.vote("reject", approval, reason))

    async def report(self, ticket: Ticket, outcome: Mapping[str, Any]) -> None:
        await self._run(self._flows.report(ticket, outcome))

    async def _ask(self, operation: str, input: Any, idempotency_key: str | None) -> Any:
        return await self._run(self._flows.ask(operation, input, idempotency_key))

    async def close(self) -> None:
        await self._http.aclose()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def _run(self, flow: Flow[T]) -> T:
        answer: Answer | Unreachable | None = None
        try:
            while True:
                step = flow.throw(answer) if isinstance(answer, Unreachable) else flow.send(answer)
                if isinstance(step, Request):
                    answer = await self._send(step)
                else:
                    await asyncio.sleep(step)
                    answer = None
        except StopIteration as done:
            result: T = done.value
            return result

    async def _send(self, request: Request) -> Answer | Unreachable:
        try:
            async with self._http.stream(**_arguments(self._flows.url, request)) as response:
                if request.take is None or response.status_code != 200:
                    return Answer(response.status_code, response.headers, await response.aread())
                try:
                    async for part in response.aiter_bytes():
                        if not request.take(part):
                            break
                except httpx.TransportError:
                    pass  # The feed resumes on a new connection.
                return Answer(response.status_code, response.headers)
        except httpx.TransportError as error:
            return _unreachable(self._flows.url, error)


def _arguments(url: str, request: Request) -> dict[str, Any]:
    return {
        "method": request.method,
        "url": url + request.path,
        "headers": request.headers,
        "content": request.body,
        "timeout": httpx.Timeout(request.timeout, connect=CONNECTED_WITHIN_S),
    }


def _unreachable(url: str, error: Exception) -> Unreachable:
    return Unreachable(f"cannot reach {url} ({type(error).__name__}: {error}): check the URL and that the API is up")
