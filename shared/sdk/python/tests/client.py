"""Exercises the client as a user of the package would. Reports any failure and exits with code 1."""

import asyncio
import os
import sys
from unittest import TestCase

import httpx
from control_plane import AsyncControlPlane, ControlPlane, ExecutionFailed, Refused, StillRunning

HELLO = {"steps": [{"id": "say", "uses": "core.echo/echo", "with": {"message": "hello"}}]}
FAULTY = {"steps": [{"id": "a", "uses": "core.echo/ecko"}, {"id": "b", "uses": "core.nothing/nothing"}]}


def submits(plane: ControlPlane) -> None:
    execution = plane.submit("Say hello", draft=HELLO, idempotency_key="hello")
    assert plane.wait(execution).outputs == {"say": {"message": "hello"}}
    assert plane.submit("Say hello", draft=HELLO, idempotency_key="hello") == execution
    assert plane.ask("execution.list", {"text": "hello"})["items"][0]["executionId"] == execution


def loses_answers() -> None:
    """Drops the first response on each path, after the request has been processed."""
    lost = set[str]()

    def lose(response: httpx.Response) -> None:
        if response.url.path not in lost:
            lost.add(response.url.path)
            raise httpx.ReadError("lost")

    with ControlPlane(http=httpx.Client(event_hooks={"response": [lose]})) as plane:
        assert plane.wait(plane.submit("Say it once", draft=HELLO)).outputs == {"say": {"message": "hello"}}
        assert "/v1/intent.submit" in lost
        assert plane.ask("execution.list", {"text": "say it once"})["total"] == 1


def warns_of_an_omitted_output() -> None:
    steps = [{"id": "call", "resolved": {"resolution": "done"}}]
    told = {"execution": {"status": "completed", "steps": steps}, "values": [{"stepId": "call", "output": {}}]}
    http = httpx.Client(transport=httpx.MockTransport(lambda _: httpx.Response(200, json=told)))
    with ControlPlane(http=http) as plane, TestCase().assertLogs("control_plane") as logs:
        assert plane.wait("resolved").outputs == {"call": {}}
    assert "took effect, but its response was lost" in logs.output[0]


def is_refused(plane: ControlPlane) -> None:
    try:
        plane.wait(plane.submit("Do nothing", draft=FAULTY))
        raise AssertionError("an invalid plan was executed")
    except ExecutionFailed as failed:
        assert [finding["code"] for finding in failed.findings] == ["UNKNOWN_ACTION", "UNKNOWN_SKILL"], failed
    try:
        plane.submit("x", draft=HELLO, idempotency_key="hello")
        raise AssertionError("a different intent was accepted with the same key")
    except Refused as refused:
        assert (refused.code, refused.status) == ("IDEMPOTENCY_CONFLICT", 409), refused


def calls_tools(plane: ControlPlane) -> None:
    tools = {tool.name: tool for tool in plane.tools(skill="support.desk")}
    assert tools["support_desk_handle"].schema["required"] == ["about"]
    assert plane.call("support_desk_handle", '{"about": "lamp"}') == {"ticket": "lamp", "closed": True}
    assert plane.call("support.desk/handle", {"about": "later"}) == {"ticket": "later", "closed": True}
    try:
        plane.call("support.desk/handle", {"about": "refused"})
        raise AssertionError("a failed call was reported as successful")
    except ExecutionFailed as failed:
        assert "NO_SUCH_TICKET" in str(failed), failed


async def waits_for_people(plane: AsyncControlPlane, approver: AsyncControlPlane) -> None:
    refund = {"ticket": "lamp", "amountMinor": 4900, "currency": "EUR"}
    step = {"id": "refund", "uses": "support.desk/refund", "with": refund}
    execution = await plane.submit("Pay the lamp back", draft={"steps": [step]})
    waiting = asyncio.create_task(plane.wait(execution))
    while not (approvals := await approver.approvals()):
        await asyncio.sleep(0.05)
    try:
        await plane.wait(execution, timeout=0.1)
        raise AssertionError("the execution finished without approval")
    except StillRunning as running:
        assert running.waits_for == ["approval"], running
    assert approvals[0]["inputs"] == refund
    await approver.approve(approvals[0], "the lamp is back")
    assert (await waiting).outputs["refund"]["ticket"] == "refund 4900"


async def passes_values_unchanged(plane: AsyncControlPlane, approver: AsyncControlPlane) -> None:
    values = {"id": 2**64 - 1, "filter": {"$gte": -(2**63)}}
    assert await plane.call("core.echo/echo", values) == values
    refund = {"ticket": ",".join(map(str, range(200_000))), "amountMinor": 1, "currency": "EUR"}
    waiting = asyncio.create_task(plane.call("support.desk/refund", refund))
    while not (approvals := await approver.approvals()) and not waiting.done():
        await asyncio.sleep(0.05)
    for approval in approvals:
        await approver.approve(approval)
    assert (await waiting)["ticket"] == refund["ticket"]


async def all_of_it(approver: str) -> None:
    async with AsyncControlPlane() as plane, AsyncControlPlane(token=approver) as other:
        await waits_for_people(plane, other)
        await passes_values_unchanged(plane, other)


def main() -> None:
    with ControlPlane() as plane:
        if about := sys.argv[1:]:
            assert plane.call("support.desk/handle", {"about": about[0]})["ticket"] == about[0]
            return
        submits(plane)
        loses_answers()
        warns_of_an_omitted_output()
        is_refused(plane)
        calls_tools(plane)
    asyncio.run(all_of_it(os.environ["APPROVER_TOKEN"]))


main()
