"""A skill whose manifest is derived from typed functions. `controlplane skill dev` installs and runs it."""

import inspect
import json
import operator
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import reduce
from types import UnionType
from typing import Any, Literal, TypeVar, Union, get_args, get_origin, get_type_hints

from pydantic import TypeAdapter, ValidationError, create_model
from pydantic.fields import FieldInfo

from .signature import Signature
from .worker import Accepted, Call, Failure, Function, OutcomeUnknown, Output, Worker, log

__all__ = ["Accepted", "Call", "Failure", "Skill"]

MEMORY = ".calls.sqlite"

F = TypeVar("F", bound=Callable[..., Any])
Effect = Literal["read", "write", "external", "money", "irreversible"]


class Skill:
    """The actions and playbooks of one skill."""

    def __init__(self, key: str, description: str = "") -> None:
        self.key = key
        # The `metadata` of the manifest.
        self.metadata: dict[str, Any] = {"description": description, "actions": {}, "playbooks": {}}
        self._handlers: dict[str, _Handler] = {}
        self._memory = MEMORY

    def action(self, *, effect: Effect, risk: Literal["low", "medium", "high"], **fields: Any) -> Callable[[F], F]:
        """Declares a function as an action. `fields` are further fields of a manifest's action, such as `amount`."""

        def declare(function: F) -> F:
            name = function.__name__
            if name in self._handlers:
                raise ValueError(f"the action `{name}` is declared twice: rename one of the functions")
            handler = self._handlers[name] = _Handler(function, is_read=effect == "read")
            # An interrupted effect is repeated automatically only if its author opts in.
            defaults = {"effect": effect, "risk": risk, "remembersKeys": effect == "read"}
            self.metadata["actions"][name] = {**handler.definition, **defaults, **fields}
            return function

        return declare

    def playbook(self, name: str, *, steps: Sequence[Mapping[str, Any]], **fields: Any) -> None:
        """Declares a playbook. `fields` are `phrases`, `params` and `description`."""
        self.metadata["playbooks"][name] = {"params": {"type": "object"}, **fields, "draft": {"steps": steps}}

    async def report(
        self, key: str, outcome: Mapping[str, Any] | Failure, *, attempt: int, memory: str | None = None
    ) -> None:
        """Reports the outcome of an accepted call. Another process must use the same `memory` file as `run`."""
        await Worker(memory=memory or self._memory).report(key, outcome, attempt=attempt)

    def run(self, memory: str = MEMORY) -> None:
        """Serves the actions until SIGTERM or Ctrl-C. `memory` is the file that stores the outcomes of calls."""
        # `skill dev` reads the description, and sends a line once it has installed it and stopped the previous worker.
        if marker := os.environ.pop("CONTROL_PLANE_DESCRIBE", None):
            print(marker + json.dumps({"key": self.key, "metadata": self.metadata}), flush=True)
            if not sys.stdin.readline():
                return
        manifest = {"skill": {"key": self.key, "entryPoint": self.key.replace(".", "-")}, "metadata": self.metadata}
        workspace = os.environ.get("CONTROL_PLANE_WORKSPACE", "demo")
        self._memory = memory
        worker = Worker(memory=memory, manifests=[manifest], workspace=workspace)
        for name, handler in self._handlers.items():
            may_repeat = self.metadata["actions"][name]["remembersKeys"]
            worker.action(f"{self.key}/{name}", may_repeat=may_repeat)(handler.for_worker())
        worker.run()


def _output_type(annotation: Any) -> Any:
    """Removes `Accepted` from a return annotation, which leaves the type of the output that is reported later."""
    options = get_args(annotation) if get_origin(annotation) in (Union, UnionType) else (annotation,)
    if Accepted not in options:
        return annotation
    outputs = [it for it in options if it is not Accepted]
    return reduce(operator.or_, outputs) if outputs else dict[str, Any]


class _Handler:
    """Converts a call's inputs to a function's arguments, and its result to an output."""

    def __init__(self, function: Callable[..., Any], *, is_read: bool) -> None:
        self._function, self._is_read = function, is_read
        hints, parameters = get_type_hints(function, include_extras=True), inspect.signature(function).parameters
        for name in (*parameters, "return"):
            if name not in hints:
                raise TypeError(f"`{function.__name__}` has no type annotation for `{name}`: add one")
        for name, parameter in parameters.items():
            if isinstance(parameter.default, FieldInfo):
                raise TypeError(f"`{name}` has a `Field` as its default: write `{name}: Annotated[type, Field(…)]`")
        self._call_names = [name for name in parameters if hints[name] is Call]
        self._signature = Signature(function, self._call_names)
        result = _output_type(hints["return"])
        self._result = TypeAdapter(result)
        output = self._result.json_schema(mode="serialization")
        # An output is always an object.
        self._is_wrapped = output.get("type") != "object" and "$ref" not in output
        if self._is_wrapped:
            output = create_model("Output", result=(result, ...)).model_json_schema(mode="serialization")
        self.definition = {**self._signature.proposal, "output": output}

    def for_worker(self) -> Function:
        return self._run_async if inspect.iscoroutinefunction(inspect.unwrap(self._function)) else self._run

    def _run(self, call: Call) -> Output:
        arguments = self._arguments(call)
        try:
            return self._output(self._function(**arguments))
        except Exception as error:
            raise self._failure(error) from None

    async def _run_async(self, call: Call) -> Output:
        arguments = self._arguments(call)
        try:
            return self._output(await self._function(**arguments))
        except Exception as error:
            raise self._failure(error) from None

    def _arguments(self, call: Call) -> dict[str, Any]:
        try:
            return self._signature.parse(call.inputs) | dict.fromkeys(self._call_names, call)
        except ValidationError as error:
            problems = [f"`/{'/'.join(map(str, it['loc']))}`: {it['msg']}" for it in error.errors()]
            raise Failure("INVALID_INPUTS", "; ".join(problems)) from None

    def _output(self, result: Any) -> Output:
        if isinstance(result, Accepted):
            return result
        # Validation removes the fields that the annotation does not declare.
        declared = self._result.validate_python(result, from_attributes=True)
        value: Output = self._result.dump_python(declared, mode="json", by_alias=True)
        return {"result": value} if self._is_wrapped else value

    def _failure(self, error: Exception) -> Failure:
        if isinstance(error, Failure):
            return error
        log.exception("%s failed", self._function.__name__)
        kind = Failure if self._is_read else OutcomeUnknown
        return kind("HANDLER_ERROR", f"the handler failed with {type(error).__name__}: see the worker's log")
