"""Pauses and resumes runs of OpenAI Agents, which asks a tool once whether it needs approval, before calling it."""

import json
import logging
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import agents
from agents.tool_context import ToolContext

from .client import AsyncControlPlane
from .errors import ControlPlaneError
from .local import is_governed
from .pausing import AdaptedRun, PendingCall, Stopped, adapted_run

__all__ = ["function_tool", "pending_calls", "resume"]

log = logging.getLogger("control_plane.local")


def function_tool(function: Callable[..., Any], *, needs_approval: bool = False, **options: Any) -> agents.FunctionTool:
    """Like `agents.function_tool`, for a governed function. A call that awaits an approver or a hold pauses the run."""
    if not is_governed(function):
        raise TypeError(f"{function!r} is not governed: apply `govern` first, or use `agents.function_tool`")
    if not isinstance(needs_approval, bool):
        raise TypeError("`needs_approval` must be a boolean: put its condition in a policy")
    tool = agents.function_tool(function, **options)
    invoke = tool.on_invoke_tool

    async def call(context: Any, arguments: str) -> Any:
        is_resumed = bool(context.is_tool_approved(context.qualified_tool_name, context.tool_call_id))
        while True:
            run = AdaptedRun(context.tool_call_id, is_resumed, is_check=False)
            result = await _invoke(run, invoke, context, arguments)
            if run.pending is None:
                return result
            # An exception would cancel the run's other calls, and leave their outcomes unknown.
            log.warning("the run can no longer pause, so it waits for %s", run.pending["url"])
            await _wait(run, None)
            is_resumed = True

    checked = agents.function_tool(function, **{**options, "failure_error_function": None})
    tool.needs_approval = _Gate(checked, needs_approval)
    tool.on_invoke_tool = call
    return tool


async def pending_calls(state: agents.RunState) -> list[PendingCall]:
    """Returns the calls of a paused run that are waiting for an approver or a hold."""
    runs = [await gate.check_again(state, item) for item, gate in _paused_calls(state)]
    return [run.pending for run in runs if run.pending]


async def resume(state: agents.RunState, *, timeout: float | None = None) -> agents.RunState:
    """Waits for the votes on a paused run, and returns its state for `Runner.run`. Can raise `StillRunning`.

    Your application must still approve or reject the calls of a tool with its own `needs_approval`.
    """
    began = time.monotonic()
    for item, gate in _paused_calls(state):
        while (run := await gate.check_again(state, item)).pending:
            await _wait(run, None if timeout is None else began + timeout - time.monotonic())
        # A call that an approver has rejected also continues, so that the model receives the reason.
        if not gate.asks_user:
            state.approve(item)
    return state


@dataclass(frozen=True)
class _Gate:
    """The `needs_approval` of a tool. It invokes a copy of the tool, which stops before the function runs.

    The framework therefore parses the arguments exactly as it does for the call.
    """

    tool: agents.FunctionTool
    asks_user: bool

    async def __call__(self, context: Any, parameters: dict[str, Any], call_id: str) -> bool:
        run = await self._check(context, json.dumps(parameters), call_id, is_resumed=False)
        return self.asks_user or run.pending is not None

    async def check_again(self, state: agents.RunState, item: agents.ToolApprovalItem) -> AdaptedRun:
        return await self._check(state._context, item.arguments, item.call_id, is_resumed=True)

    async def _check(self, context: Any, arguments: str, call_id: str, is_resumed: bool) -> AdaptedRun:
        run = AdaptedRun(call_id, is_resumed, is_check=True)
        own = ToolContext(context.context, tool_name=self.tool.name, tool_call_id=call_id, tool_arguments=arguments)
        try:
            await _invoke(run, self.tool.on_invoke_tool, own, arguments)
        except ControlPlaneError:
            raise
        except Exception:
            log.debug("the arguments of call %s are invalid, which the call itself will report", call_id)
        return run


def _paused_calls(state: agents.RunState) -> Iterator[tuple[agents.ToolApprovalItem, _Gate]]:
    """Returns the interruptions of governed tools, except those that the application has rejected."""
    for item in state.get_interruptions():
        if state._context.is_tool_approved(item.qualified_name, item.call_id) is False:
            continue
        for tool in item.agent.tools:
            gate = getattr(tool, "needs_approval", None)
            if isinstance(gate, _Gate) and tool.qualified_name == item.qualified_name:
                yield item, gate


async def _invoke(run: AdaptedRun, invoke: Callable[..., Any], context: Any, arguments: str) -> Any:
    earlier = adapted_run.set(run)
    try:
        return await invoke(context, arguments)
    except Stopped:
        return None
    finally:
        adapted_run.reset(earlier)


async def _wait(run: AdaptedRun, timeout: float | None) -> None:
    assert run.client and run.pending, "only a pending call is awaited"
    async with AsyncControlPlane(*run.client) as plane:
        await plane.wait_to_resume([run.pending], timeout=timeout)
