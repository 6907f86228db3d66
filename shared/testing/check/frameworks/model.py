"""A scripted model behind OpenAI's Chat Completions API, so that every framework uses its real model adapter.

It keeps no state and sees only the messages, as a real model does. It makes the calls that the user lists. When a
result names `wait_for_result` and an execution, it waits; after a few waits it gives the result to the user and stops.
"""

import json
import re
import uuid
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

WAIT = "wait_for_result"
WAITS_MAX = 5
# A request that starts with this line has all of its calls made in one response.
PARALLEL = "At the same time:"
CALL = re.compile(r"^Call (\S+) with (.*)$", re.MULTILINE)
EXECUTION = re.compile(r"executionId\W+([\w-]{20,})")

Message = dict[str, Any]


def text_of(message: Message) -> str:
    content = message.get("content") or ""
    return content if isinstance(content, str) else "\n".join(part.get("text", "") for part in content)


def pending_execution(text: str) -> str | None:
    found = EXECUTION.search(text)
    return found[1] if found and WAIT in text else None


def respond(messages: list[Message]) -> Message:
    request = next(text_of(message) for message in messages if message["role"] == "user")
    results = [text_of(message) for message in messages if message["role"] == "tool"]
    latest = results[-1] if results else request
    if execution := pending_execution(latest):
        if sum(pending_execution(result) == execution for result in results) > WAITS_MAX:
            return {"role": "assistant", "content": latest}
        return tool_calls([(WAIT, json.dumps({"executionId": execution}))])
    finished = [result for result in results if not pending_execution(result)]
    if remaining := CALL.findall(request)[len(finished) :]:
        return tool_calls(remaining if request.startswith(PARALLEL) else remaining[:1])
    return {"role": "assistant", "content": "\n".join(finished)}


def tool_calls(requested: list[tuple[str, str]]) -> Message:
    calls = [
        {"id": f"call_{uuid.uuid4().hex}", "type": "function", "function": {"name": name, "arguments": arguments}}
        for name, arguments in requested
    ]
    return {"role": "assistant", "content": None, "tool_calls": calls}


def serve(on_result: Callable[[str], None]) -> ThreadingHTTPServer:
    """`on_result` receives the text of each tool result, as the model sees it."""

    class Completions(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if request["messages"][-1]["role"] == "tool":
                on_result(text_of(request["messages"][-1]))
            message = respond(request["messages"])
            reason = "tool_calls" if "tool_calls" in message else "stop"
            body = json.dumps({
                "id": f"chatcmpl-{uuid.uuid4().hex}", "object": "chat.completion", "created": 1,
                "model": request["model"], "choices": [{"index": 0, "message": message, "finish_reason": reason}],
                "usage": {"prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2},
            }).encode()  # fmt: skip
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, format: str, *args: object) -> None:
            """Keeps the access log out of the report."""

    return ThreadingHTTPServer(("127.0.0.1", 0), Completions)
