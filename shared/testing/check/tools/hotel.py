"""An MCP server on standard input and output that asks questions, logs, completes arguments and reports updates."""

import json
import sys
from typing import Any

ROOMS = "hotel://rooms"
APP = {"ui": {"resourceUri": "ui://hotel/map"}}
FORM = {
    "message": "Which room?",
    "requestedSchema": {"type": "object", "properties": {"room": {"type": "string"}}},
    "_meta": {"control-plane/question": {"level": "none"}},
}
SAMPLE = {
    "messages": [{"role": "user", "content": {"type": "text", "text": "Greet the guest"}}],
    "maxTokens": 20,
    "includeContext": "allServers",
}
LINK = {"mode": "url", "message": "Show your card", "url": "https://example.com/card", "elicitationId": "card"}
QUESTIONS: dict[str, tuple[str, Any]] = {
    "choose": ("elicitation/create", FORM),
    "book": ("elicitation/create", FORM),
    "verify": ("elicitation/create", LINK),
    "greet": ("sampling/createMessage", SAMPLE),
}
TOOLS = [
    {"name": name, "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": name != "book"}, "_meta": APP}
    for name in [*QUESTIONS, "rooms.inspect", "wait_for_result"]
]
CAPABILITIES = {"tools": {}, "prompts": {}, "resources": {"subscribe": True}, "logging": {}, "completions": {}}
RESULTS: dict[str, Any] = {
    "initialize": {
        "protocolVersion": "2025-11-25",
        "capabilities": CAPABILITIES,
        "serverInfo": {"name": "hotel", "version": "1.0.0"},
        "instructions": "Book rooms.",
    },
    "tools/list": {"tools": TOOLS},
    "prompts/list": {"prompts": [{"name": "welcome", "arguments": [{"name": "guest"}]}]},
    "resources/list": {"resources": [{"uri": ROOMS, "name": "rooms"}]},
    "resources/subscribe": {},
    "resources/unsubscribe": {},
    "logging/setLevel": {},
    "ping": {},
}


def send(**message: Any) -> None:
    print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def ask(method: str, params: Any) -> Any:
    send(id="question", method=method, params=params)
    while "method" in (message := json.loads(sys.stdin.readline())):
        handle(message)
    return message.get("result")


def call(params: Any) -> Any:
    if params["name"] in QUESTIONS:
        return ask(*QUESTIONS[params["name"]])
    for level in ("debug", "warning"):
        send(method="notifications/message", params={"level": level, "data": level})
    send(method="notifications/resources/updated", params={"uri": ROOMS})
    return params.get("_meta")


def text(value: Any) -> dict[str, str]:
    return {"type": "text", "text": json.dumps(value)}


def handle(request: Any) -> None:
    if "id" not in request:
        return
    match request["method"]:
        case "tools/call":
            send(id=request["id"], result={"content": [text(call(request["params"]))]})
        case "prompts/get":
            content = text(ask("elicitation/create", FORM))
            send(id=request["id"], result={"messages": [{"role": "user", "content": content}]})
        case "completion/complete":
            send(id=request["id"], result={"completion": {"values": [request["params"]["ref"]["name"]]}})
        case method if method in RESULTS:
            send(id=request["id"], result=RESULTS[method])
        case _:
            send(id=request["id"], error={"code": -32601, "message": "unknown method"})


if __name__ == "__main__":
    for line in iter(sys.stdin.readline, ""):
        handle(json.loads(line))
