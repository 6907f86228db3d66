"""A custom executor: accepts a step immediately, runs it in your own system, and reports the outcome.

Replace `desk` with a call to your system. Here it simulates a person who closes a ticket within a second.
"""

import asyncio
import json
import os
import time
import urllib.error
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

import nats
from nats.aio.msg import Msg

URL = os.environ["CONTROL_PLANE_URL"]
HEADERS = {"Authorization": "Bearer " + os.environ["CONTROL_PLANE_TOKEN"], "Content-Type": "application/json"}
ACCEPTED = json.dumps({"accepted": {"expiresAfterMs": 3_600_000}}).encode()

# Keyed by idempotency key, so a repeated call does not repeat the work. In production, store this in a database.
tickets: dict[str, asyncio.Task[dict[str, Any]]] = {}


async def desk(key: str, inputs: dict[str, Any]) -> dict[str, Any]:
    await asyncio.sleep(1)
    return {"ticket": f"t-{key[:8]}", "closed": True}


def report(call: dict[str, Any], token: str, output: dict[str, Any]) -> None:
    outcome = {
        "executionId": call["executionId"],
        "stepId": call["stepId"],
        "token": token,
        "outcome": "completed",
        "output": output,
    }
    request = Request(URL + "/v1/execution.step.report", json.dumps(outcome).encode(), HEADERS)
    for pause in [0, 1, 2, 4, 8, 16]:
        time.sleep(pause)
        try:
            urlopen(request, timeout=30)
            return print("reported", call["executionId"], call["stepId"], flush=True)
        except urllib.error.HTTPError as refused:
            print("refused", refused.read().decode(), flush=True)
            # Retry transient errors. Reports are idempotent.
            if refused.code not in (401, 429) and refused.code < 500:
                return
        except urllib.error.URLError as unreachable:
            print("unreachable", unreachable, flush=True)


async def work(call: dict[str, Any], token: str) -> None:
    key = call["idempotencyKey"]
    if key not in tickets:
        tickets[key] = asyncio.create_task(desk(key, call["inputs"]))
    # Each attempt has its own token.
    await asyncio.to_thread(report, call, token, await tickets[key])


async def main() -> None:
    at_work: set[asyncio.Task[None]] = set()

    async def take(message: Msg) -> None:
        # Accept calls only from the executor. The broker could also deliver stored stream messages here.
        if not message.reply.startswith("_INBOX_executor."):
            return
        call = json.loads(message.data)
        print("accepted", call["executionId"], call["stepId"], flush=True)
        await message.respond(ACCEPTED)
        task = asyncio.create_task(work(call, message.headers["Cp-Token"]))
        at_work.add(task)
        task.add_done_callback(at_work.discard)

    broker = await nats.connect(
        os.environ["CONTROL_PLANE_NATS_URL"],
        user="worker",
        password=Path(os.environ["WORKER_PASSWORD_FILE"]).read_text().strip(),
        max_reconnect_attempts=-1,
        # A broker whose host is down does not reset the connection, so disconnect after 9 s of silence.
        ping_interval=3,
        max_outstanding_pings=2,
    )
    await broker.subscribe("cp.skill.demo.desk", queue="desk", cb=take)
    await broker.flush()
    print("ready", flush=True)
    await asyncio.Event().wait()


asyncio.run(main())
