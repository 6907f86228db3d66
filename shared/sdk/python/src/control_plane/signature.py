"""Derives the JSON Schema of a function's inputs from its type annotations."""

import copy
import functools
import inspect
import json
from collections.abc import Awaitable, Callable, Collection, Coroutine, Mapping
from types import GenericAlias
from typing import Any, get_origin, get_type_hints

from pydantic import ConfigDict, Field, PydanticUserError, TypeAdapter, ValidationError, create_model

from .masking import Masking
from .values import UnsupportedValue, describe

# The types of the parameters that frameworks supply themselves. They are not inputs of the tool.
CONTEXT_TYPES = {"RunContext", "RunContextWrapper", "ToolContext", "ToolRuntime", "RunnableConfig"}
# The packages that define those types. A model can supply a value of an application's type with the same name.
CONTEXT_PACKAGES = {"agents", "google", "langchain", "langchain_core", "langgraph", "livekit", "pydantic_ai", "strands"}


class Signature:
    """The inputs of a function, and their JSON Schema."""

    def __init__(self, function: Callable[..., Any], ignore: Collection[str]) -> None:
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"`{function.__name__}` is a generator, which would run after its result was reported")
        self._signature = inspect.signature(function)
        hints = get_type_hints(function, include_extras=True)
        self._result_hint = hints.get("return", Any)
        returned = get_origin(hints.get("return")) or hints.get("return")
        wraps_coroutine = inspect.iscoroutinefunction(inspect.unwrap(function, stop=inspect.iscoroutinefunction))
        self.may_return_awaitable = wraps_coroutine or returned in (Awaitable, Coroutine)
        # The annotations of the inputs.
        self._hints: dict[str, Any] = {}
        fields: dict[str, Any] = {}
        for position, (name, parameter) in enumerate(self._signature.parameters.items()):
            hint = hints.get(name, Any)
            is_receiver = position == 0 and name in ("self", "cls") and _is_unbound_method(function)
            if name in ignore or is_receiver or _is_context(hint):
                continue
            if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
                raise TypeError(f"`{function.__name__}` has the variable parameter `{name}`: name each parameter")
            default = ... if parameter.default is parameter.empty else parameter.default
            # Aliases allow parameter names that Pydantic reserves, such as `schema`.
            fields[f"field_{len(fields)}"] = (hint, Field(default, alias=name))
            self._hints[name] = hint
        config = ConfigDict(extra="forbid", hide_input_in_errors=True)
        self._model = create_model(function.__name__, __config__=config, **fields)
        self.proposal = {"input": self._model.model_json_schema(), "description": inspect.getdoc(function) or ""}

    @functools.cached_property
    def local_proposal(self) -> dict[str, Any]:
        """The proposal of a governed function, whose inputs also show private attributes and ambiguous classes."""
        proposal: dict[str, Any] = copy.deepcopy(self.proposal)
        for schema in proposal["input"].get("$defs", {}).values():
            if schema.get("additionalProperties") is False:
                schema.setdefault("patternProperties", {})["^_"] = {}
        return proposal

    def bind(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> inspect.BoundArguments:
        """Returns the arguments of a call, with defaults, and with inputs that no other code can change."""
        arguments = self._signature.bind(*args, **kwargs)
        arguments.apply_defaults()
        for name, hint in self._hints.items():
            value = arguments.arguments[name]
            try:
                arguments.arguments[name] = copy.deepcopy(value)
            except Exception as error:
                # This names the unsupported part, if there is one.
                describe(value, hint, name)
                raise UnsupportedValue(name, f"copying it raised {type(error).__name__}") from None
        return arguments

    def describe(self, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Returns the inputs as JSON, with the real values of secrets. The schema must mark each secret."""
        inputs = {name: describe(arguments[name], hint, name) for name, hint in self._hints.items()}
        hidden = {name: describe(arguments[name], hint, name, masked=True) for name, hint in self._hints.items()}
        masking = Masking(self.proposal["input"])
        expected = masking.inputs(hidden)
        for name, shown in masking.inputs(inputs).items():
            if shown != expected[name]:
                raise UnsupportedValue(
                    name,
                    "it contains a secret that its schema does not mark, so viewers would see it. Annotate the secret "
                    "as `SecretStr`, or with `Field(json_schema_extra={'writeOnly': True})`",
                )
        return inputs

    def parse(self, inputs: dict[str, Any]) -> dict[str, Any]:
        return dict(zip(self._hints, dict(self._model.model_validate(inputs)).values(), strict=True))

    def parse_result(self, output: Any) -> Any:
        """Converts a recorded output to the function's return type. It stays JSON if that is not possible."""
        try:
            # The tuple lets the setting for bytes apply to any type. It must match `output_of`.
            hint = GenericAlias(tuple, (self._result_hint,))
            adapter: TypeAdapter[Any] = TypeAdapter(hint, config=ConfigDict(val_json_bytes="base64"))
            return adapter.validate_json(json.dumps([output]))[0]
        except (ValidationError, PydanticUserError):
            return output


def _is_context(hint: Any) -> bool:
    kind = get_origin(hint) or hint
    name = getattr(kind, "__name__", "").partition("[")[0]
    return name in CONTEXT_TYPES and kind.__module__.partition(".")[0] in CONTEXT_PACKAGES


def _is_unbound_method(function: Callable[..., Any]) -> bool:
    owner = getattr(function, "__qualname__", "").rpartition(".")[0]
    return bool(owner) and not owner.endswith("<locals>") and not inspect.ismethod(function)
