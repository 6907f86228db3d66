"""An agent that uses the official MCP SDK to call tools of a control plane, or of a server started by a command.

Reads calls from standard input, one JSON object per line with `tool` and `arguments`. Prints each result as a line.
If `AGENT_ROOTS` names a file, it offers the roots in it, and uses the protocol mode in `AGENT_MODE`.
"""

import asyncio
import json
import os
import sys
from pathlib import Path
from typing import Any

import httpx2
from mcp import Client
from mcp.client.stdio import StdioServerParameters, stdio_client
from mcp.client.streamable_http import streamable_http_client
from mcp.types import ListRootsResult


async def main() -> None:
    if command := sys.argv[1:]:
        await call(stdio_client(StdioServerParameters(command=command[0], args=command[1:])))
        return
    headers = {"Authorization": f"Bearer {os.environ['CONTROL_PLANE_TOKEN']}"}
    async with httpx2.AsyncClient(headers=headers, timeout=120) as http:
        await call(streamable_http_client(f"{os.environ['CONTROL_PLANE_URL']}/mcp", http_client=http))


async def ignore_progress(progress: float, total: float | None, message: str | None) -> None:
    """Its presence makes the SDK send a progress token."""


async def list_roots(context: Any) -> ListRootsResult:
    del context
    return ListRootsResult.model_validate_json(Path(os.environ["AGENT_ROOTS"]).read_text())


async def call(server: Any) -> None:
    options: dict[str, Any] = {}
    if "AGENT_ROOTS" in os.environ:
        options = {"list_roots_callback": list_roots, "mode": os.environ["AGENT_MODE"]}
    async with Client(server, **options) as client:
        tools = (await client.list_tools()).tools
        print(json.dumps([tool.name for tool in tools]), flush=True)
        for line in iter(sys.stdin.readline, ""):
            call = json.loads(line)
            if options.get("mode") == "legacy":
                await client.send_roots_list_changed()
            callback = ignore_progress if call.get("progress") else None
            result = await client.call_tool(call["tool"], call["arguments"], progress_callback=callback)
            while (execution := (result.meta or {}).get("control-plane/execution", {})).get("status") == "pending":
                result = await client.call_tool("wait_for_result", {"executionId": execution["id"]})
            texts = [block.text for block in result.content if block.type == "text"]
            answer = {
                "isError": bool(result.is_error),
                "structured": result.structured_content,
                "text": "\n".join(texts),
            }
            print(json.dumps(answer), flush=True)


asyncio.run(main())
