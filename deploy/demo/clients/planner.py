"""An external planner that drafts a plan for every intent submitted without one.

Its drafts are compiled and evaluated like any others, and it needs only the `planner` role. This planner has a single
rule: it echoes the text of the intent. It uses only the Python standard library.
"""

import json
import os
import time
import urllib.error
from typing import Any
from urllib.request import Request, urlopen

URL = os.environ["CONTROL_PLANE_URL"]
HEADERS = {"Authorization": "Bearer " + os.environ["CONTROL_PLANE_TOKEN"], "Content-Type": "application/json"}


def ask(path: str, body: Any = None, **headers: str) -> Any:
    send = None if body is None else json.dumps(body).encode()
    return urlopen(Request(URL + path, send, HEADERS | headers), timeout=60)


def draft_for(text: str) -> dict[str, Any]:
    return {"steps": [{"id": "say", "uses": "core.echo/echo", "with": {"message": text}}]}


def answer(execution: str) -> None:
    asked = json.load(ask(f"/v1/executions/{execution}"))["execution"]
    offer = {
        "executionId": execution,
        "intentId": asked["intentId"],
        "plannerModel": "echo-rule-1",
        "draft": draft_for(asked["text"]),
    }
    try:
        plan = json.load(ask("/v1/plan.compile", offer))
        print("drafted", execution, plan["deterministicHash"], flush=True)
    except urllib.error.HTTPError as refused:
        if refused.code in (401, 429) or refused.code >= 500:
            raise
        # For example, the execution was canceled in the meantime, or another planner responded first.
        print("refused", execution, refused.read().decode(), flush=True)


waiting = json.load(ask("/v1/executions?waitingFor=draft"))
for item in waiting["items"]:
    answer(item["executionId"])
# The feed starts at the position of that list, so no event is missed in between.
position = waiting["position"]
while True:
    try:
        with ask("/v1/events?type=plan.draft.requested", **{"Last-Event-ID": position}) as told:
            print("ready", flush=True)
            told_at = position
            for line in told:
                name, _, value = line.decode().rstrip("\n").partition(": ")
                if name == "id":
                    told_at = value
                elif name == "data":
                    answer(json.loads(value)["data"]["executionId"])
                elif not name:
                    # Advance the position only after responding, so that a request that failed is delivered again.
                    position = told_at
    except OSError as ended:
        print("resuming from the last position:", getattr(ended, "url", ""), ended, flush=True)
    time.sleep(1)
