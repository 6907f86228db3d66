"""Gives an agent framework a call's message in the form that it expects. Imports no framework.

Neither LangChain nor Pydantic AI passes a plain function anything that identifies the tool call, so this module reads
their context variables. If a version lacks those, the model receives the same message as an ordinary result, which is
also the only form that OpenAI Agents has.
"""

import json
import sys
from collections.abc import Collection
from types import FrameType
from typing import Any

from .pausing import Run, current_run, loaded, pydantic_context
from .results import output_of


class Caller:
    """The code that called a governed function. `names` are those that the function can have as a tool."""

    def __init__(self, frame: FrameType | None, names: Collection[str]) -> None:
        self._names = names
        self._langchain_tool = None
        # A tool that only calls the function from its own code must not receive LangChain's types.
        if frame and frame.f_globals.get("__name__", "").startswith("langchain_core.tools."):
            self._langchain_tool = frame.f_locals.get("self")
        self._has_artifact = getattr(self._langchain_tool, "response_format", None) == "content_and_artifact"

    def run(self, request: Any) -> Run | None:
        """Returns the run that a call can pause."""
        return current_run(request, self._langchain_tool is not None)

    def restored(self, output: Any) -> Any:
        """Returns a recorded result in the form that the framework requires."""
        if self._has_artifact and isinstance(output, list | tuple):
            return tuple(output)
        return self.note(output)

    def failure(self, message: str) -> Any:
        """Returns or raises what the framework records as a failed call, without ending the run."""
        if self._langchain_tool is not None:
            config = sys.modules["langchain_core.runnables"].ensure_config()
            if call_id := config["metadata"].get("lc_tool_call_id"):
                tool_message = sys.modules["langchain_core.messages"].ToolMessage
                name = self._langchain_tool.name
                return self.note(tool_message(message, tool_call_id=call_id, name=name, status="error"))
            return self.note(message)
        tool_failed = loaded("pydantic_ai.exceptions", "ToolFailed")
        if tool_failed and getattr(pydantic_context(), "tool_name", None) in self._names:
            raise tool_failed(message)
        return message

    def note(self, message: Any) -> Any:
        """Returns a message that replaces the function's result."""
        return (message, None) if self._has_artifact else message

    def annotated(self, note: str, result: Any) -> Any:
        """Returns the function's result with a note. A LangChain artifact stays hidden from the model."""
        if self._has_artifact and isinstance(result, tuple) and result:
            return (f"{note} The result: {json.dumps(output_of(result[0]))}", *result[1:])
        return f"{note} The result: {json.dumps(output_of(result))}"
