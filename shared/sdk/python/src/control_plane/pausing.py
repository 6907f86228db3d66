"""Pauses an agent's run with its framework's own mechanism. Imports no framework.

A resumed run makes the paused call again, under the same ID. The control plane finds the call by that ID, so the saved
state contains no credential, and nothing in it can replace a vote.
"""

import hashlib
import json
import sys
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Mapping
from contextvars import ContextVar
from typing import Any, NoReturn, TypedDict

# The field that contains a `PendingCall` in a LangGraph interrupt, and in the metadata of a Pydantic AI request.
FIELD = "controlPlane"
# The values of `waitingFor` that can last for hours.
LONG_WAITS = {"approval", "connection", "hold", "resume"}
# The exceptions after which a framework, or its model, calls the function again.
INTERRUPTIONS = (
    ("langgraph.errors", "GraphInterrupt"),
    ("pydantic_ai.exceptions", "ApprovalRequired"),
    ("pydantic_ai.exceptions", "ModelRetry"),
)


class PendingCall(TypedDict):
    """A call that has paused its run. Approvers vote at `url`."""

    executionId: str
    url: str


def pending_calls(result: Any) -> list[PendingCall]:
    """Returns the calls that paused a run of LangGraph or Pydantic AI, given the run's result."""
    if hasattr(result, "interruptions"):
        raise TypeError("for OpenAI Agents, use `control_plane.openai_agents.pending_calls(result.to_state())`")
    if isinstance(result, Mapping):
        values = [it.value for it in result.get("__interrupt__", ())]
    elif hasattr(result, "interrupts"):
        values = [it.value for it in result.interrupts]
    else:
        requests = getattr(result, "output", result)
        is_deferred = isinstance(requests, loaded("pydantic_ai", "DeferredToolRequests") or ())
        values = list(requests.metadata.values()) if is_deferred else []
    return [it[FIELD] for it in values if isinstance(it, Mapping) and FIELD in it]


class Run(ABC):
    """A run that can pause, as one of its calls sees it."""

    # Whether the framework only wants to know if the call would pause.
    is_check = False

    def __init__(self, call_id: str, is_resumed: bool) -> None:
        self.call_id = call_id
        self.is_resumed = is_resumed

    @abstractmethod
    def pause(self, call: PendingCall) -> NoReturn: ...


class PydanticRun(Run):
    def pause(self, call: PendingCall) -> NoReturn:
        raise loaded("pydantic_ai.exceptions", "ApprovalRequired")(metadata={FIELD: call})


class GraphRun(Run):
    def __init__(self, config: Mapping[str, Any], request: Any, is_tool: bool) -> None:
        settings = config["configurable"]
        self._take_answer = settings["__pregel_scratchpad"].get_null_resume
        # Unlike a node's namespace, the ID of a tool call survives a fork of the thread.
        if is_tool and (tool_call := config["metadata"].get("lc_tool_call_id")):
            call_id = _digest([settings.get("thread_id"), tool_call])
        else:
            call_id = _next_id(self._take_answer, settings["checkpoint_ns"], request)
        super().__init__(call_id, bool(settings.get("__pregel_resuming")))

    def pause(self, call: PendingCall) -> NoReturn:
        # `interrupt()` matches answers by position. Skipping it after the vote would shift the node's own answers.
        interrupt = loaded("langgraph.types", "Interrupt")(value={FIELD: call}, id=self.call_id)
        raise loaded("langgraph.errors", "GraphInterrupt")((interrupt,))

    def discard_answer(self) -> None:
        """Keeps the `Command(resume=…)` that ended a pause from also answering the function's own question."""
        if self.is_resumed:
            self._take_answer(True)


class Stopped(BaseException):
    """Returns control to an adapter, past the framework's error handler."""


class AdaptedRun(Run):
    """A run of a framework that can pause only before it calls a tool."""

    def __init__(self, call_id: str, is_resumed: bool, is_check: bool) -> None:
        super().__init__(call_id, is_resumed)
        self.is_check = is_check
        self.pending: PendingCall | None = None
        # Set by the tool's own call: the URL and the token with which the adapter can wait for it.
        self.client: tuple[Any, Any] | None = None

    def pause(self, call: PendingCall) -> NoReturn:
        self.pending = call
        raise Stopped


adapted_run = ContextVar[AdaptedRun | None]("adapted_run", default=None)


def current_run(request: Any, is_langchain_tool: bool = False) -> Run | None:
    """Returns the run of LangGraph or Pydantic AI that is making a call. `request` is the call's action and inputs."""
    context = pydantic_context()
    if not is_langchain_tool and getattr(context, "tool_call_id", None):
        return PydanticRun(_next_id(context, context.tool_call_id, request), context.tool_call_approved)
    if ensure_config := loaded("langchain_core.runnables", "ensure_config"):
        config = ensure_config()
        if config["configurable"].get("__pregel_checkpointer") is not None:
            return GraphRun(config, request, is_langchain_tool)
    return None


def pydantic_context() -> Any:
    current = loaded("pydantic_ai._run_context", "get_current_run_context")
    return current() if current else None


def is_long_wait(state: Mapping[str, Any]) -> bool:
    """`state` is an execution, or a response of `call.authorize`."""
    return bool(state.get("isHeld") or LONG_WAITS.intersection(state.get("waitingFor", ())))


def is_interruption(error: BaseException) -> bool:
    return any(isinstance(error, loaded(module, name) or ()) for module, name in INTERRUPTIONS)


def loaded(module: str, name: str) -> Any:
    """Returns an attribute of a module, or `None` if the application has not imported that."""
    return getattr(sys.modules.get(module), name, None)


def _next_id(owner: Any, scope: str, request: Any) -> str:
    """Numbers the identical calls of a node or a tool. The framework creates a new `owner` when it resumes that."""
    counts = vars(owner).setdefault("_control_plane_calls", Counter())
    identity = _digest([scope, request])
    counts[identity] += 1
    return _digest([identity, counts[identity]])


def _digest(value: Any) -> str:
    """Returns 32 hexadecimal digits, which LangGraph requires of an interrupt's ID."""
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()[:32]
