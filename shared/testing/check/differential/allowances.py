"""Every accepted difference between a direct and a governed call. Anything else fails the check."""

import base64
import re
from typing import Any

REASONS = {
    "clock": "the server puts the current time in the result, so times are masked on both sides",
    "schema": "the control plane rejects arguments that violate the input schema in its own words, without calling "
    "the server; both sides must report an error",
    "note": "the control plane adds a note to the error of a call that may have taken effect",
    "tasks": "the bridge waits for a server's tasks, so listed tools lack `execution.taskSupport`, "
    "and a plain call of a tool that requires a task succeeds only when governed",
}
REQUIRES_TASK = "simulate-research-query"
UNKNOWN_NOTE = "Note from the control plane: OUTCOME UNKNOWN."

NOT_COMPARED = (
    "`_meta` keys that start with `control-plane/`, the `<skill>__` prefix of names, and the sandbox's path",
    "the envelope that protocol revision 2026-07-28 adds to every result",
    "log notifications, subscriptions, completions and sampling, which `tools.py` checks, and roots",
)

ENVELOPE = ("resultType", "ttlMs", "cacheScope")
ENVELOPE_META = "io.modelcontextprotocol/serverInfo"
# The tools, prompts and resources whose results contain the time.
CLOCKED = re.compile(r"get_file_info|get-resource-reference|resource-prompt|demo://resource/dynamic/(text|blob)/\d+")
TIME = re.compile(r"(\w{3} \w{3} \d\d \d{4} )?\d?\d:\d\d:\d\d(\s[AP]M)?")


def without_additions(value: dict[str, Any], *, envelope: bool = False) -> dict[str, Any]:
    """A result or a listed item without what the control plane, and optionally the protocol, adds to it."""
    meta = {
        key: item
        for key, item in value.get("_meta", {}).items()
        if not key.startswith("control-plane/") and not (envelope and key == ENVELOPE_META)
    }
    rest = {key: item for key, item in value.items() if key != "_meta" and not (envelope and key in ENVELOPE)}
    return rest | ({"_meta": meta} if meta else {})


def remove_note(result: dict[str, Any]) -> bool:
    """Removes the note about an unknown outcome from an error. Returns whether there was one."""
    if "error" in result:
        result["error"]["message"], note, _ = result["error"]["message"].partition(f"\n{UNKNOWN_NOTE}")
        return bool(note)
    # A server with `errorPrefixes` reports its errors without `isError`.
    blocks = result.get("content")
    if not blocks or not blocks[-1].get("text", "").startswith(UNKNOWN_NOTE):
        return False
    blocks.pop()
    return True


def without_times(value: Any, key: str = "") -> Any:
    if isinstance(value, dict):
        return {name: without_times(item, name) for name, item in value.items()}
    if isinstance(value, list):
        return [without_times(item) for item in value]
    if isinstance(value, str):
        return TIME.sub("<time>", base64.b64decode(value).decode() if key == "blob" else value)
    return value
