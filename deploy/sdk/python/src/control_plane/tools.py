"""Installed actions as the tools of a language model."""

import hashlib
import json
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from .errors import ControlPlaneError
from .operations import ActionSummary

# The longest name, and the characters that are in no name, for every model that is in use.
NAME_MAX = 64
NOT_IN_NAMES = re.compile(r"[^A-Za-z0-9_-]")


@dataclass(frozen=True)
class Tool:
    name: str
    description: str
    # The JSON Schema of the arguments.
    schema: dict[str, Any]
    # The action's name in drafts, such as `support.refunds/refund`.
    uses: str
    action: ActionSummary = field(repr=False)


def tools(actions: Sequence[ActionSummary]) -> list[Tool]:
    short = Counter(_short(action["uses"]) for action in actions)
    return [_tool(action, short[_short(action["uses"])] > 1) for action in actions]


def uses_of(name: str, actions: Sequence[ActionSummary]) -> str:
    """The action of a tool. `actions` are all that are installed."""
    found = [action["uses"] for action in actions if name in (_short(action["uses"]), _long(action["uses"]))]
    if len(found) == 1:
        return found[0]
    if found:
        raise ControlPlaneError("AMBIGUOUS_TOOL", f"`{name}` may be any of {', '.join(found)}: name the action itself")
    raise ControlPlaneError("UNKNOWN_TOOL", f"no installed action is the tool `{name}`: see `tools()`")


def arguments_of(uses: str, arguments: Mapping[str, Any] | str) -> Mapping[str, Any]:
    """The arguments of a call, which some models give as text."""
    if not isinstance(arguments, str):
        return arguments
    try:
        read = json.loads(arguments or "{}")
    except ValueError as error:
        raise ControlPlaneError("INVALID_JSON", f"the arguments of `{uses}` are not JSON: {error}") from None
    if not isinstance(read, dict):
        raise ControlPlaneError("INVALID_JSON", f"the arguments of `{uses}` are not a JSON object")
    return read


def as_data(arguments: Mapping[str, Any]) -> Mapping[str, Any]:
    """The inputs of a step that pass these arguments unchanged. Arguments that refer to a secret stay plan syntax."""
    text = json.dumps(dict(arguments))
    return {"$literal": arguments} if '"$' in text and '{"$secret":' not in text else arguments


def _tool(action: ActionSummary, is_taken: bool) -> Tool:
    uses = action["uses"]
    # Some models refuse an object without `properties`.
    schema = {"type": "object", "properties": {}, **(action["input"] if isinstance(action["input"], dict) else {})}
    return Tool(_long(uses) if is_taken else _short(uses), action.get("description", uses), schema, uses, action)


def _short(uses: str) -> str:
    name = NOT_IN_NAMES.sub("_", uses)
    return name if len(name) <= NAME_MAX else _long(uses)


def _long(uses: str) -> str:
    """A name that no other action has."""
    digest = hashlib.sha256(uses.encode()).hexdigest()[:8]
    return f"{NOT_IN_NAMES.sub('_', uses)[: NAME_MAX - 9]}_{digest}"
