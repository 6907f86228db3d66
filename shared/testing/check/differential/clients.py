"""Sends a request with the official Python SDK, directly or through the control plane."""

import asyncio
from dataclasses import dataclass, field, replace
from typing import Any

from approver import Approver
from mcp import Client, MCPError
from sequences import Request

WITHIN_S = 120
POLL_S = 0.05
INVALID_PARAMS = -32602


@dataclass
class Outcome:
    # The result as JSON, or `{"error": …}` for a protocol error.
    result: dict[str, Any]
    progress: list[Any] = field(default_factory=list)
    approved: bool = False

    def execution(self) -> dict[str, Any]:
        found: dict[str, Any] = self.result.get("_meta", {}).get("control-plane/execution", {})
        return found

    def is_pending(self) -> bool:
        return self.execution().get("status") == "pending"

    def rejects_arguments(self, request: Request) -> bool:
        """A tool reports invalid arguments in its result, where the model sees them. A prompt cannot."""
        if request.method == "tools/call":
            return bool(self.result.get("isError"))
        return bool(self.result.get("error", {}).get("code") == INVALID_PARAMS)

    def is_error(self) -> bool:
        return "error" in self.result or bool(self.result.get("isError"))


def dump(model: Any) -> dict[str, Any]:
    dumped: dict[str, Any] = model.model_dump(mode="json", by_alias=True, exclude_none=True)
    return dumped


async def send(client: Client, request: Request) -> Outcome:
    progress: list[Any] = []

    async def record(done: float, total: float | None, message: str | None) -> None:
        progress.append([done, total, message])

    try:
        match request.method:
            case "tools/call":
                result = await client.call_tool(request.name, request.arguments, progress_callback=record)
            case "prompts/get":
                result = await client.get_prompt(request.name, request.arguments)
            case "resources/read":
                result = await client.read_resource(request.name)
    except MCPError as error:
        return Outcome({"error": dump(error.error)}, progress)
    except RuntimeError as error:
        return Outcome({"error": {"message": f"the SDK rejected the result: {error}"}}, progress)
    return Outcome(dump(result), progress)


async def send_governed(client: Client, approver: Approver, skill: str, request: Request) -> Outcome:
    """Approves the request if it needs approval, and returns its final outcome."""
    if request.method != "resources/read":
        request = replace(request, name=f"{skill}__{request.name}")
    async with asyncio.timeout(WITHIN_S):
        if not request.late:
            return await approving(approver, skill, asyncio.create_task(finish(client, request)))
        first = await send(client, request)
        if not first.is_pending():
            return Outcome({"expected a pending call": first.result})
        if request.late == "wait":
            return await approving(approver, skill, asyncio.create_task(finish(client, waiting_for(first))))
        outcome = await approving(approver, skill, asyncio.create_task(finish(client, request)))
        if outcome.execution().get("id") != first.execution()["id"]:
            return Outcome({"expected the repeated call to join the pending one": outcome.result})
        if outcome.execution().get("replayed"):
            blocks = outcome.result["content"]
            blocks.remove(next(it for it in blocks if "replayed result" in it.get("text", "")))
        return outcome


async def finish(client: Client, request: Request) -> Outcome:
    outcome = await send(client, request)
    progress = outcome.progress
    while outcome.is_pending():
        outcome = await send(client, waiting_for(outcome))
        progress += outcome.progress
    return replace(outcome, progress=progress)


def waiting_for(pending: Outcome) -> Request:
    return Request("tools/call", "wait_for_result", {"executionId": pending.execution()["id"]})


async def approving(approver: Approver, skill: str, call: asyncio.Task[Outcome]) -> Outcome:
    approved = False
    while not (await asyncio.wait([call], timeout=POLL_S))[0]:
        for item in await asyncio.to_thread(approver.pending):
            if item["uses"].startswith(f"{skill}@"):
                await asyncio.to_thread(approver.vote, item)
                approved = True
    return replace(call.result(), approved=approved)
