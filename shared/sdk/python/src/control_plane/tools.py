"""Exposes installed actions as tools for a language model."""

import hashlib
import json
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from .errors import ControlPlaneError
from .operations import ActionSummary

# The maximum length and the forbidden characters of a tool name that all common models accept.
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
    actions = [action for action in actions if not action.get("runsInCaller")]
    short = Counter(_short(action["uses"]) for action in actions)
    return [_tool(action, short[_short(action["uses"])] > 1) for action in actions]


def uses_of(name: str, actions: Sequence[ActionSummary]) -> str:
    """Returns the action for a tool name. `actions` must list all installed actions."""
    found = [action["uses"] for action in actions if name in (_short(action["uses"]), _long(action["uses"]))]
    if len(found) == 1:
        return found[0]
    if found:
        raise ControlPlaneError("AMBIGUOUS_TOOL", f"`{name}` matches {', '.join(found)}: specify the action instead")
    raise ControlPlaneError("UNKNOWN_TOOL", f"no installed action matches the tool `{name}`: see `tools()`")


def arguments_of(uses: str, arguments: Mapping[str, Any] | str) -> Mapping[str, Any]:
    """Returns the arguments of a call, which some models pass as a JSON string."""
    if not isinstance(arguments, str):
        return arguments
    try:
        read = json.loads(arguments or "{}")
    except ValueError as error:
        raise ControlPlaneError("INVALID_JSON", f"the arguments of `{uses}` are not valid JSON: {error}") from None
    if not isinstance(read, dict):
        raise ControlPlaneError("INVALID_JSON", f"the arguments of `{uses}` are not a JSON object")
    return read


def as_data(arguments: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns step inputs that pass the arguments unchanged. Arguments that reference a secret remain plan syntax."""
    text = json.dumps(dict(arguments))
    return {"$literal": arguments} if '"$' in text and '{"$secret":' not in text else arguments


def _tool(action: ActionSummary, is_taken: bool) -> Tool:
    uses = action["uses"]
    # Some models reject an object schema without `properties`.
    schema = {"type": "object", "properties": {}, **(action["input"] if isinstance(action["input"], dict) else {})}
    return Tool(_long(uses) if is_taken else _short(uses), action.get("description", uses), schema, uses, action)


def _short(uses: str) -> str:
    name = NOT_IN_NAMES.sub("_", uses)
    return name if len(name) <= NAME_MAX else _long(uses)


def _long(uses: str) -> str:
    """Returns a name that is unique among all actions."""
    digest = hashlib.sha256(uses.encode()).hexdigest()[:8]
    return f"{NOT_IN_NAMES.sub('_', uses)[: NAME_MAX - 9]}_{digest}"
