"""Derives the JSON Schema of a function's inputs from its type annotations."""

import inspect
from collections.abc import Callable, Collection
from typing import Any, get_origin, get_type_hints

from pydantic import ConfigDict, Field, create_model

# The types of the parameters that frameworks supply themselves. They are not inputs of the tool.
CONTEXT_TYPES = {"RunContext", "RunContextWrapper", "ToolContext", "ToolRuntime", "RunnableConfig"}


class Signature:
    """The inputs of a function, and their JSON Schema."""

    def __init__(self, function: Callable[..., Any], ignore: Collection[str]) -> None:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"`{function.__name__}` is a generator, which would run after its result was reported")
        self._signature = inspect.signature(function)
        hints = get_type_hints(function, include_extras=True)
        self.names: list[str] = []
        fields: dict[str, Any] = {}
        for name, parameter in self._signature.parameters.items():
            hint = hints.get(name, Any)
            type_name = getattr(get_origin(hint) or hint, "__name__", "").partition("[")[0]
            if name in (*ignore, "self", "cls") or type_name in CONTEXT_TYPES:
                continue
            if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
                raise TypeError(f"`{function.__name__}` has the variable parameter `{name}`: name each parameter")
            default = ... if parameter.default is parameter.empty else parameter.default
            # Aliases allow parameter names that Pydantic reserves, such as `schema`.
            fields[f"field_{len(fields)}"] = (hint, Field(default, alias=name))
            self.names.append(name)
        self._model = create_model(function.__name__, __config__=ConfigDict(extra="forbid"), **fields)
        self.proposal = {"input": self._model.model_json_schema(), "description": inspect.getdoc(function) or ""}

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> inspect.BoundArguments:
        arguments = self._signature.bind(*args, **kwargs)
        arguments.apply_defaults()
        return arguments

    def parse(self, inputs: dict[str, Any]) -> dict[str, Any]:
        return dict(zip(self.names, dict(self._model.model_validate(inputs)).values(), strict=True))
