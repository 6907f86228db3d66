"""Uses `hotel.py` through the control plane with the official MCP SDK, over each transport and protocol generation.

Takes the URL of a second MCP endpoint, which receives every answer that is sent over HTTP.
"""

import asyncio
import json
import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import httpx2
from mcp import Client, types
from mcp.client.stdio import StdioServerParameters, stdio_client
from mcp.client.streamable_http import streamable_http_client

URL = os.environ["CONTROL_PLANE_URL"]
HEADERS = {"Authorization": f"Bearer {os.environ['CONTROL_PLANE_TOKEN']}"}
ROOMS = "hotel://rooms"
ACCEPTED = {"action": "accept", "content": {"room": "12"}}
TRACE = "a1" * 16


class Guest:
    """Answers questions, and collects what the client receives."""

    def __init__(self) -> None:
        self.questions: list[Any] = []
        self.notifications: asyncio.Queue[Any] = asyncio.Queue()

    def callbacks(self) -> dict[str, Any]:
        return {
            "elicitation_callback": self.elicit,
            "sampling_callback": self.sample,
            "message_handler": self.notifications.put,
        }

    async def elicit(self, _context: Any, question: Any) -> Any:
        self.questions.append(question)
        return types.ElicitResult(action="accept", content=ACCEPTED["content"] if question.mode == "form" else None)

    async def sample(self, _context: Any, request: Any) -> Any:
        self.questions.append(request)
        # The answer is larger than the messages that the endpoint inspects for session handling.
        content = types.TextContent(type="text", text="Welcome! " * 2000)
        return types.CreateMessageResult(role="assistant", content=content, model="test")

    async def notified(self, name: str) -> Any:
        while (notification := await self.notifications.get()).method != f"notifications/{name}":
            pass
        return notification.params


async def answer_elsewhere(request: Any) -> None:
    message = json.loads(request.content or "{}")
    if "result" in message or "inputResponses" in message.get("params", {}):
        request.url = request.url.copy_with(port=httpx2.URL(sys.argv[1]).port)


@asynccontextmanager
async def over_http(path: str) -> AsyncIterator[Any]:
    async with (
        httpx2.AsyncClient(headers=HEADERS, timeout=120, event_hooks={"request": [answer_elsewhere]}) as http,
        streamable_http_client(URL + path, http_client=http) as streams,
    ):
        yield streams


def over_stdio(*options: str) -> Any:
    return stdio_client(StdioServerParameters(command="controlplane", args=["mcp", *options], env=dict(os.environ)))


async def command(*words: str) -> None:
    process = await asyncio.create_subprocess_exec("controlplane", *words)
    assert await process.wait() == 0, words


def execution(result: Any) -> Any:
    return result.meta["control-plane/execution"]


def value(result: Any) -> Any:
    assert not result.is_error and "pending" not in str(result.meta), result
    return json.loads(result.content[0].text)


async def names(client: Any) -> list[str]:
    return [tool.name for tool in (await client.list_tools()).tools]


async def questions(client: Any, guest: Guest) -> None:
    assert value(await client.call_tool("choose", {})) == ACCEPTED
    form = guest.questions[-1]
    assert form.message.startswith("The tool hotel/choose asks") and form.message.endswith("Which room?"), form
    assert "control-plane/question" not in (form.meta or {}), form
    assert value(await client.call_tool("verify", {})) == {"action": "accept"}
    assert value(await client.call_tool("greet", {}))["model"] == "test"
    assert guest.questions[-1].include_context is None
    assert json.loads((await client.get_prompt("welcome")).messages[0].content.text) == ACCEPTED

    pending = execution(await client.call_tool("book", {}))
    await command("execution", "approve", pending["id"], "--yes")
    booked = await client.call_tool("wait_for_result", {"executionId": pending["id"], "waitSeconds": 50})
    assert value(booked) == ACCEPTED
    assert len(guest.questions) == 5, guest.questions


async def notifications(client: Any, guest: Guest, mode: str) -> None:
    if mode == "legacy":
        await client.set_logging_level("info")
    meta = {"traceparent": f"00-{TRACE}-{'b2' * 8}-01", "tracestate": "vendor=1"}
    received = value(await client.call_tool("rooms.inspect", {}, meta=meta))
    assert TRACE in received["traceparent"] and received["tracestate"] == "vendor=1", received
    assert (await guest.notified("message")).data == "warning"
    if mode == "legacy":
        await client.subscribe_resource(ROOMS)
        await client.call_tool("rooms.inspect", {})
        assert (await guest.notified("resources/updated")).uri == ROOMS
        await client.unsubscribe_resource(ROOMS)
        return
    async with client.listen(resource_subscriptions=[ROOMS]) as updates:
        await anext(updates)
        await client.call_tool("rooms.inspect", {})
        assert (await anext(updates)).uri == ROOMS


async def views() -> None:
    async with Client(over_http("/mcp/hotel/")) as client:
        assert client.instructions == "Book rooms."
        tools = {tool.name: tool for tool in (await client.list_tools()).tools}
        assert {"wait_for_result", "hotel__wait_for_result"} <= tools.keys() and "submit_plan" not in tools, tools
        assert tools["rooms.inspect"].meta["ui"] == {"resourceUri": "ui://hotel/map"}
        assert value(await client.call_tool("choose", {})) == {"action": "cancel"}, "this client cannot answer"
    async with Client(over_http("/mcp/?search=true"), **Guest().callbacks()) as client:
        assert not [name for name in await names(client) if "__" in name]
        best = value(await client.call_tool("search_tools", {"query": "choose a hotel"}))["tools"][0]["name"]
        assert best == "hotel__choose", best
        assert value(await client.call_tool("call_tool", {"name": best, "arguments": "{}"})) == ACCEPTED
        assert (await client.call_tool("call_tool", {"name": best, "dryRun": True})).is_error
        pending = execution(await client.call_tool("call_tool", {"name": "hotel__book", "arguments": {"room": "7"}}))
        await command("execution", "approve", pending["id"], "--yes")
        changed = await client.call_tool("wait_for_result", {"executionId": pending["id"], "waitSeconds": 50})
        assert value(changed) == {"action": "cancel"} and "not passed" in changed.content[-1].text, changed
        prompt = types.PromptReference(type="ref/prompt", name="hotel__welcome")
        assert (await client.complete(prompt, {"name": "guest", "value": ""})).completion.values == ["welcome"]


async def connecting(mode: str) -> None:
    async def change(operation: str, **fields: str) -> None:
        await command("--as", "submitter", "ask", f"connection.{operation}", json.dumps({"skill": "lounge", **fields}))

    async def connect(_context: Any, link: Any) -> Any:
        assert link.url == pending["connectUrl"], link
        await change("add", key="member-card")
        return types.ElicitResult(action="accept")

    async with Client(over_http("/mcp/lounge?wait=3600"), mode=mode) as client:
        result = await client.call_tool("rooms.inspect", {})
        pending = execution(result)
        assert pending["connectUrl"] == f"{URL}/accounts?execution={pending['id']}", result
        assert pending["connectUrl"] in result.content[0].text
    async with Client(over_http("/mcp/lounge?wait=3600"), mode=mode, elicitation_callback=connect) as client:
        result = await client.call_tool("wait_for_result", {"executionId": pending["id"]})
        assert execution(result)["status"] == "completed", result
    await change("revoke")


async def task_request(method: str, **params: Any) -> Any:
    """Sends a request of a client that supports tasks."""
    capabilities: Any = {"elicitation": {}, "extensions": {"io.modelcontextprotocol/tasks": {}}}
    params["_meta"] = {
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientCapabilities": capabilities,
    }
    headers = {
        "Accept": "application/json, text/event-stream",
        "MCP-Protocol-Version": "2026-07-28",
        "Mcp-Method": method,
        "Mcp-Name": params.get("name") or params["taskId"],
    }
    async with httpx2.AsyncClient(headers=HEADERS | headers, timeout=120) as http:
        response = await http.post(f"{URL}/mcp", json={"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    assert "result" in response.json(), response.text
    return response.json()["result"]


async def tasks() -> None:
    task = (await task_request("tools/call", name="hotel__book"))["taskId"]

    async def next_state() -> Any:
        await task_request("tools/call", name="wait_for_result", arguments={"executionId": task, "waitSeconds": 50})
        return await task_request("tasks/get", taskId=task)

    await command("execution", "approve", task, "--yes")
    [key] = (await next_state())["inputRequests"]
    await task_request("tasks/update", taskId=task, inputResponses={key: ACCEPTED})
    assert json.loads((await next_state())["result"]["content"][0]["text"]) == ACCEPTED


async def forbidding() -> None:
    guest = Guest()
    async with Client(over_http("/mcp"), mode="legacy", **guest.callbacks()) as client:
        # The update shows that the notification stream is open.
        await client.subscribe_resource(ROOMS)
        await client.call_tool("hotel__wait_for_result", {})
        await guest.notified("resources/updated")
        await command("policy", "default", "--write", "closed")
        policy = '@id("closed") forbid (principal, action, resource in Skill::"hotel");'
        await asyncio.to_thread(Path("closed/hotel.cedar").write_text, policy)
        await command("policy", "activate", "closed")
        await guest.notified("tools/list_changed")
        assert not [name for name in await names(client) if name.startswith("hotel")]
        assert [prompt.name for prompt in (await client.list_prompts()).prompts] == ["lounge__welcome"]
        assert not (await client.list_resources()).resources
        assert execution(await client.call_tool("hotel__choose", {}))["status"] == "denied"


async def main() -> None:
    for mode in ["legacy", "auto"]:
        for server in [over_http("/mcp/hotel?wait=0"), over_stdio("--skill", "hotel", "--wait", "0")]:
            guest = Guest()
            async with Client(server, mode=mode, log_level="info", **guest.callbacks()) as client:
                await questions(client, guest)
                await notifications(client, guest, mode)
        await connecting(mode)
    await views()
    await tasks()
    await forbidding()


asyncio.run(asyncio.wait_for(main(), 500))
