"""An end user who answers questions in the official MCP SDK's client, over each transport and protocol generation.

Takes the token of a task with `--confirm elicitation`. Only notes that start with `accept` may be written.
"""

import asyncio
import os
import sys
from typing import Any

import httpx2
from mcp import Client, types
from mcp.client.stdio import StdioServerParameters, stdio_client
from mcp.client.streamable_http import streamable_http_client


async def converse(server: Any, mode: str, name: str) -> None:
    answers: list[str] = []
    questions: list[str] = []

    async def ask(_context: Any, question: Any) -> Any:
        questions.append(question.message)
        action = answers.pop()
        return types.ElicitResult(action=action, content={} if action == "accept" else None)

    async with Client(server, mode=mode, elicitation_callback=ask) as client:

        async def write(text: str) -> str:
            result = await client.call_tool("notes__writeNote", {"body": {"text": f"{text} {name} {mode}"}})
            return str(result.meta["control-plane/execution"]["status"])

        answers += ["accept", "accept"]
        both = await asyncio.gather(write("accept one"), write("accept two"))
        assert list(both) == ["completed", "completed"], (name, mode, both)
        for action, status in [("decline", "denied"), ("cancel", "pending")]:
            answers.append(action)
            assert await write(action) == status, (name, mode, action)
            assert await write(action) == "pending", (name, mode, action)
        assert len(questions) == 4 and f"cancel {name}" in questions[-1], (name, mode, questions)


async def main(token: str) -> None:
    environment = {**os.environ, "CONTROL_PLANE_TASK_TOKEN": token}
    stdio = StdioServerParameters(command="controlplane", args=["mcp", "--wait", "0"], env=environment)
    url = f"{os.environ['CONTROL_PLANE_URL']}/mcp?wait=0"
    for mode in ["legacy", "auto"]:
        async with httpx2.AsyncClient(headers={"Authorization": f"Bearer {token}"}, timeout=120) as http:
            await converse(streamable_http_client(url, http_client=http), mode, "http")
        await converse(stdio_client(stdio), mode, "stdio")


asyncio.run(main(sys.argv[1]))
