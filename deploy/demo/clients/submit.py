"""Submits an intent, waits for it to finish, and prints the result. Uses only the Python standard library."""

import json
import os
import uuid
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

URL = os.environ["CONTROL_PLANE_URL"]
HEADERS = {"Authorization": "Bearer " + os.environ["CONTROL_PLANE_TOKEN"], "Content-Type": "application/json"}


def ask(path: str, body: Any = None, **headers: str) -> Any:
    send = None if body is None else json.dumps(body).encode()
    try:
        return urlopen(Request(URL + path, send, HEADERS | headers), timeout=60)
    except HTTPError as refused:
        raise SystemExit(f"{path}: {refused.read().decode()}") from None  # describes the problem and the fix


draft = {"steps": [{"id": "say", "uses": "core.echo/echo", "with": {"message": "hello"}}]}
intent = {"workspaceId": "demo", "text": "Say hello from Python", "draft": draft}
# The idempotency key makes the request safe to retry, for example after a lost response: it creates one execution.
execution = json.load(ask("/v1/intents", intent, **{"Idempotency-Key": str(uuid.uuid4())}))["executionId"]
print("execution", execution)
for line in ask(f"/v1/executions/{execution}/events"):  # starts with past events, closes when the execution finishes
    if line.startswith(b"data:"):
        print("event", json.loads(line[5:])["type"])
record = json.load(ask(f"/v1/executions/{execution}?includePayloads=true"))  # visible to the requester
print("status", record["execution"]["status"])
for step in record["values"]:
    print("gave", step["stepId"], json.dumps(step.get("output")))
print("trace", json.dumps(json.load(ask(f"/v1/executions/{execution}/trace")), indent=2))
