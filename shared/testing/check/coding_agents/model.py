"""A scripted model on loopback, which speaks the APIs of OpenAI, Anthropic and Gemini."""

import json
import queue
import threading
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

Json = dict[str, Any]
DONE = "Done."


@dataclass
class Call:
    tool: str
    # A string is the input of a free-form tool.
    arguments: Json | str
    # Codex groups the tools of an MCP server.
    namespace: str | None = None
    id: str = field(default_factory=lambda: f"call_{uuid.uuid4().hex}")


class Model(ThreadingHTTPServer):
    """Makes the calls that are put in `calls`, and puts the agent's results in `results`. None ends the turn."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Endpoint)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.calls: queue.Queue[Call | None] = queue.Queue()
        self.results: queue.Queue[str] = queue.Queue()
        self.is_waiting = False
        self.first_request = ""
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def next_call(self, request: Json, history: str) -> Call | None:
        # Agents also request titles and summaries, for which they offer no tools.
        if not request.get("tools"):
            return None
        if self.is_waiting:
            self.results.put(json.dumps(list(tool_results(request[history]))[-1:], ensure_ascii=False))
        else:
            self.first_request = json.dumps(request)
        call = self.calls.get()
        self.is_waiting = call is not None
        return call


def tool_results(value: Any) -> Iterator[Json]:
    """Finds the results in a conversation of any of the APIs."""
    if isinstance(value, list):
        for item in value:
            yield from tool_results(item)
    elif isinstance(value, dict):
        if str(value.get("type")).endswith(("tool_result", "call_output")) or "functionResponse" in value:
            yield value
        else:
            yield from tool_results(list(value.values()))


class Endpoint(BaseHTTPRequestHandler):
    server: Model

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        path = self.path.partition("?")[0]
        if path.endswith("/responses"):
            events = openai(self.server.next_call(request, "input"))
        elif path.endswith("/messages"):
            events = anthropic(self.server.next_call(request, "messages"), request["model"])
        elif path.endswith(":streamGenerateContent"):
            events = gemini(self.server.next_call(request, "contents"))
        else:
            self.send_error(404)
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        for event in events:
            name = f"event: {event['type']}\n" if "type" in event else ""
            self.wfile.write(f"{name}data: {json.dumps(event)}\n\n".encode())

    def log_message(self, format: str, *args: object) -> None:
        """Keeps the access log out of the report."""


def openai(call: Call | None) -> list[Json]:
    item: Json
    if call is None:
        item = {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": DONE}]}
    elif isinstance(call.arguments, str):
        item = {"type": "custom_tool_call", "call_id": call.id, "name": call.tool, "input": call.arguments}
    else:
        item = {"type": "function_call", "call_id": call.id, "name": call.tool, "arguments": json.dumps(call.arguments)}
        item |= {"namespace": call.namespace} if call.namespace else {}
    response = {"id": uuid.uuid4().hex}
    return [
        {"type": "response.created", "response": response},
        {"type": "response.output_item.done", "item": item},
        {"type": "response.completed", "response": response},
    ]


def anthropic(call: Call | None, model: str) -> list[Json]:
    block: Json = {"type": "text", "text": ""}
    delta = {"type": "text_delta", "text": DONE}
    if call:
        block = {"type": "tool_use", "id": call.id, "name": call.tool, "input": {}}
        delta = {"type": "input_json_delta", "partial_json": json.dumps(call.arguments)}
    usage = {"input_tokens": 1, "output_tokens": 1}
    message = {"id": uuid.uuid4().hex, "type": "message", "role": "assistant", "model": model, "content": []}
    return [
        {"type": "message_start", "message": message | {"usage": usage}},
        {"type": "content_block_start", "index": 0, "content_block": block},
        {"type": "content_block_delta", "index": 0, "delta": delta},
        {"type": "content_block_stop", "index": 0},
        {"type": "message_delta", "delta": {"stop_reason": "tool_use" if call else "end_turn"}, "usage": usage},
        {"type": "message_stop"},
    ]


def gemini(call: Call | None) -> list[Json]:
    part = {"functionCall": {"name": call.tool, "args": call.arguments}} if call else {"text": DONE}
    return [{"candidates": [{"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}]}]
