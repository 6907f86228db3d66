"""Checks that a framework's own signal inside a governed function keeps its approval, and repeats no effect."""

import json
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from control_plane import ControlPlane, StillRunning, pending_calls
from control_plane.local import LocalTools
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.config import get_stream_writer
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import Command, interrupt
from local_workspace import WITHIN_S, approval_of, approver, install
from pydantic_ai import Agent, DeferredToolRequests, ModelRetry, RunContext

THREAD = {"configurable": {"thread_id": "1"}}
plane = ControlPlane()
tools = LocalTools("signals", pause=True, wait=WITHIN_S)
drafts = LocalTools("drafts", pause=True, wait=WITHIN_S)
effects: list[str] = []


@dataclass
class Draft:
    content: bytes


@drafts.govern
def draft(text: str) -> Draft:
    effects.append("draft")
    return Draft(text.encode())


@tools.govern
def ask(text: str) -> str:
    answer = interrupt("To whom?")
    get_stream_writer()("sending")
    effects.append(f"{text} to {answer}")
    return "sent"


@tools.govern
def retry(context: RunContext[None]) -> str:
    if context.retry == 0:
        raise ModelRetry("try again")
    effects.append("retried")
    return "sent"


@tools.govern
def send() -> str:
    effects.append("sent")
    return "sent"


def approve(result: Any) -> None:
    [call] = pending_calls(result)
    try:
        plane.wait_to_resume([call], timeout=0)
    except StillRunning:
        approver.vote(approval_of(call["url"]))
    else:
        raise AssertionError("the wait ended before the vote")
    plane.wait_to_resume([call])


def expect_effects(*expected: str) -> None:
    assert tuple(effects) == expected, effects
    effects.clear()


def node(state: Any) -> Any:
    """Runs again from its start after each pause."""
    assert [draft("hello"), draft("hello")] == [Draft(b"hello")] * 2
    return {"messages": [ask("hello")]}


def answers_its_own_question(work: Callable[[Any], Any], resume: Any) -> None:
    graph = StateGraph(MessagesState).add_node("work", work).add_edge(START, "work").compile(InMemorySaver())
    approve(graph.invoke({"messages": []}, THREAD))
    asked = graph.invoke(resume, THREAD)
    assert [it.value for it in asked["__interrupt__"]] == ["To whom?"] and not pending_calls(asked), asked
    assert list(graph.stream(Command(resume="support"), THREAD, stream_mode="custom")) == ["sending"]


def approved_run(function: Callable[..., str]) -> Callable[[], str]:
    """Returns a function that resumes a Pydantic AI run. Its model reuses the IDs of its calls in each run."""
    agent = Agent("test", tools=[function], output_type=[str, DeferredToolRequests])
    paused = agent.run_sync("Send it")
    approve(paused)
    results = paused.output.build_results(approve_all=True)
    return lambda: str(agent.run_sync(message_history=paused.all_messages(), deferred_tool_results=results).output)


install(str(draft("first")), "write", ["draft"])
install(send(), "external", ["ask", "retry", "send"])

answers_its_own_question(node, Command(resume=True))
expect_effects("draft", "draft", "hello to support")

task = subprocess.check_output(["controlplane", "--json", "task", "open", "Send it", "--agent", "desktop-agent"])
with tools.task(json.loads(task)["token"]):
    plane = ControlPlane(token=json.loads(task)["token"])
    answers_its_own_question(lambda state: {"messages": [ask("news")]}, None)
    assert "sent" in approved_run(retry)()
expect_effects("news to support", "retried")

plane = ControlPlane()
for _ in range(2):
    resume_run = approved_run(send)
    with ThreadPoolExecutor() as pool:
        outputs = [it.result() for it in [pool.submit(resume_run) for _ in range(3)]]
    assert outputs == ['{"send":"sent"}'] * 3, outputs
    expect_effects("sent")
