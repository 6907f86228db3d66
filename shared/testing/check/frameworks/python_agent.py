"""An agent in one of the Python frameworks, with default settings.

Reads one prompt per line as a JSON string, runs it in a new conversation and MCP session, and prints
`{"answer": …}` or `{"exception": …}`. The frameworks find the model through `OPENAI_BASE_URL`.
"""

import asyncio
import json
import os
import sys
import traceback
from collections.abc import Awaitable, Callable

URL = f"{os.environ['CONTROL_PLANE_URL']}/mcp"
HEADERS = {"Authorization": f"Bearer {os.environ['CONTROL_PLANE_TOKEN']}"}

Run = Callable[[str], Awaitable[object]]


def openai_agents() -> Run:
    from agents import Agent, Runner, set_default_openai_api, set_tracing_disabled
    from agents.mcp import MCPServerStreamableHttp

    # Traces would be uploaded to OpenAI.
    set_tracing_disabled(True)
    set_default_openai_api("chat_completions")

    async def run(prompt: str) -> object:
        async with MCPServerStreamableHttp({"url": URL, "headers": HEADERS}) as server:
            return (await Runner.run(Agent("agent", model="scripted", mcp_servers=[server]), prompt)).final_output

    return run


def pydantic_ai() -> Run:
    from pydantic_ai import Agent
    from pydantic_ai.mcp import MCPToolset

    async def run(prompt: str) -> object:
        return (await Agent("openai-chat:scripted", toolsets=[MCPToolset(URL, headers=HEADERS)]).run(prompt)).output

    return run


def langchain() -> Run:
    from langchain.agents import create_agent
    from langchain_mcp_adapters.client import MultiServerMCPClient
    from langchain_openai import ChatOpenAI

    async def run(prompt: str) -> object:
        client = MultiServerMCPClient({"tools": {"transport": "streamable_http", "url": URL, "headers": HEADERS}})
        agent = create_agent(ChatOpenAI(model="scripted"), await client.get_tools())
        return (await agent.ainvoke({"messages": [{"role": "user", "content": prompt}]}))["messages"][-1].content

    return run


async def main(run: Run) -> None:
    print(json.dumps({"answer": "ready"}), flush=True)
    while line := await asyncio.to_thread(sys.stdin.readline):
        try:
            print(json.dumps({"answer": await run(json.loads(line))}), flush=True)
        except Exception:
            print(json.dumps({"exception": traceback.format_exc(limit=-3)}), flush=True)


asyncio.run(main({"openai-agents": openai_agents, "pydantic-ai": pydantic_ai, "langchain": langchain}[sys.argv[1]]()))
