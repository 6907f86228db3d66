"""An agent in one of the Python frameworks whose runs pause. It keeps no state between requests.

A request has a `prompt`, or the `state` and the `pending` calls of an earlier answer. With `wait`, the agent first
waits for the votes. With `approve`, it also gives the framework's own approval. See also `python_agent.py`.
"""

import asyncio
import json
import pickle
import sys
import traceback
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from control_plane import AsyncControlPlane, pending_calls
from control_plane.local import LocalTools

FRAMEWORK = sys.argv[1]
tools = LocalTools(FRAMEWORK, pause=True)

Run = Callable[[dict[str, Any]], Awaitable[dict[str, Any]]]


def record(text: str) -> str:
    with Path(f"{FRAMEWORK}.effects").open("a") as effects:
        effects.write(f"{text}\n")
    return f"sent {text}"


@tools.govern
async def send(text: str, urgent: bool = False) -> str:
    """Sends a message."""
    return record(text)


@tools.govern
def post(text: str) -> str:
    """Sends a message from a thread."""
    return record(text)


@tools.govern
async def save(text: str) -> str:
    """Needs no approval."""
    return record(text)


@tools.govern
async def hurry(text: str) -> str:
    """Has an approval request that expires quickly."""
    return record(text)


async def query(text: str) -> str:
    """Calls a tool that runs in a server."""
    async with AsyncControlPlane() as plane:
        arguments = {"query": f"INSERT INTO notes VALUES ('{FRAMEWORK} {text}')"}
        return str(await plane.call("sqlite/write_query", arguments, pause=True))


GOVERNED: list[Callable[..., Any]] = [send, post, save, hurry]


def openai_agents() -> Run:
    from agents import Agent, Runner, RunState, set_default_openai_api, set_tracing_disabled
    from control_plane.openai_agents import function_tool, pending_calls, resume

    set_tracing_disabled(True)
    set_default_openai_api("chat_completions")
    agent = Agent("agent", model="scripted", tools=[function_tool(it) for it in GOVERNED])

    async def run(request: dict[str, Any]) -> dict[str, Any]:
        start = request.get("prompt") or await RunState.from_string(agent, request["state"])
        if request.get("approve"):
            for interruption in start.get_interruptions():
                start.approve(interruption)
        if request.get("wait"):
            start = await resume(start)
        result = await Runner.run(agent, start)
        state = result.to_state()
        return {"text": result.final_output, "pending": await pending_calls(state), "state": state.to_string()}

    return run


def pydantic_ai() -> Run:
    from pydantic_ai import Agent, DeferredToolRequests, DeferredToolResults, ModelMessagesTypeAdapter

    agent = Agent("openai-chat:scripted", tools=[*GOVERNED, query], output_type=[str, DeferredToolRequests])

    async def run(request: dict[str, Any]) -> dict[str, Any]:
        if "prompt" in request:
            result = await agent.run(request["prompt"])
        else:
            messages, calls = request["state"]
            result = await agent.run(
                message_history=ModelMessagesTypeAdapter.validate_json(messages),
                deferred_tool_results=DeferredToolResults(approvals=dict.fromkeys(calls, True)),
            )
        calls = [it.tool_call_id for it in getattr(result.output, "approvals", ())]
        state = [result.all_messages_json().decode(), calls]
        return {"text": str(result.output), "pending": pending_calls(result), "state": state}

    return run


def langgraph() -> Run:
    from langchain.agents import create_agent
    from langchain_openai import ChatOpenAI
    from langgraph.checkpoint.memory import InMemorySaver
    from langgraph.types import Command

    saver = InMemorySaver()
    graph = create_agent(ChatOpenAI(model="scripted"), [*GOVERNED, query], checkpointer=saver)
    stores = (saver.storage, saver.writes, saver.blobs)

    async def run(request: dict[str, Any]) -> dict[str, Any]:
        saver.delete_thread("1")
        start: Any = Command(resume=True) if request.get("approve") else None
        if "prompt" in request:
            start = {"messages": [{"role": "user", "content": request["prompt"]}]}
        else:
            for store, saved in zip(stores, pickle.loads(bytes.fromhex(request["state"])), strict=True):
                store.update(saved)
        result = await graph.ainvoke(start, {"configurable": {"thread_id": "1"}})
        state = pickle.dumps([dict(it) for it in stores]).hex()
        return {"text": result["messages"][-1].content, "pending": pending_calls(result), "state": state}

    return run


async def main(run: Run) -> None:
    print(json.dumps({"answer": "ready"}), flush=True)
    async with AsyncControlPlane() as plane:
        while line := await asyncio.to_thread(sys.stdin.readline):
            request = json.loads(line)
            try:
                if request.get("wait") and FRAMEWORK != "openai-agents":
                    await plane.wait_to_resume(request["pending"])
                print(json.dumps({"answer": json.dumps(await run(request))}), flush=True)
            except Exception:
                print(json.dumps({"exception": traceback.format_exc(limit=-3)}), flush=True)


asyncio.run(main({"openai-agents": openai_agents, "pydantic-ai": pydantic_ai, "langgraph": langgraph}[FRAMEWORK]()))
