#!/usr/bin/env python3
"""A naive worker: it executes every call, keeps no state, and responds as the call's inputs specify.

Each call is written to an append-only ledger before it is executed, so that actual dispatches can be counted even if
this process dies.
"""

import argparse
import asyncio
import json
import os
import signal
import sys
import time
from typing import Any

import nats
from nats.aio.client import Client
from nats.aio.msg import Msg

# The prefix of the executor's reply inbox.
CALLER_INBOX = "_INBOX_executor."
HUGE_BYTES = 10 * 1024 * 1024
# Too large to store inline in an event, but below the response size limit.
BIG_CHARS = 400 * 1024
# The broker closes the connection within this time. The process then exits with the code `CLOSED_OUT`.
CLOSED_WITHIN_S = 0.5
CLOSED_OUT = 3
# Longer than the timeout of the steps that get late responses.
LATE_S = 4.0


class Worker:
    def __init__(self, client: Client, ledger: int) -> None:
        self.client = client
        self.ledger = ledger
        self.calls: set[asyncio.Task[None]] = set()

    async def take(self, message: Msg) -> None:
        if not message.reply.startswith(CALLER_INBOX):
            return
        request = json.loads(message.data)
        # The last entry applies to all later attempts.
        hows = request["inputs"].get("how") or ["ok"]
        how = hows[min(request["attempt"], len(hows)) - 1]
        self.note(request, dispatched=how, inputs=request["inputs"])
        call = asyncio.create_task(self.answer(message, request, how))
        self.calls.add(call)
        call.add_done_callback(self.calls.discard)

    def note(self, request: dict[str, Any], **what: object) -> None:
        line = {
            "at": round(time.time(), 3),
            "key": request["idempotencyKey"],
            "attempt": request["attempt"],
            "execution": request["executionId"],
            "step": request["stepId"],
            **what,
        }
        # Use a single write, so that a kill never leaves a partial line.
        os.write(self.ledger, (json.dumps(line) + "\n").encode())

    async def answer(self, message: Msg, request: dict[str, Any], how: str) -> None:
        await asyncio.sleep(request["inputs"].get("ms", 20) / 1000)
        # The number shows which of several responses was stored.
        output = {"key": request["idempotencyKey"], "attempt": request["attempt"], "answer": 1}
        match how:
            case "ok":
                await self.say(message, {"output": output})
            case "twice":
                await self.say(message, {"output": output})
                await self.say(message, {"output": {**output, "answer": 2}})
            case "late":
                await asyncio.sleep(LATE_S)
                await self.say(message, {"output": output})
            case "never":
                pass
            case "error":
                error = {"code": "BUSY", "message": "not now", "retryable": True}
                await self.say(message, {"error": error})
            case "refuse":
                await self.say(message, {"error": {"code": "NO", "message": "not ever"}})
            case "garbage":
                await self.client.publish(message.reply, b"\xff\xfe{{{ not JSON")
            case "wrong":
                await self.say(message, {"output": ["not", "an", "object"]})
            case "big":
                await self.say(message, {"output": {**output, "text": "x" * BIG_CHARS}})
            case "huge":
                # The broker closes the connection if a message is too large. The client's own limit
                # would prevent that, so it is raised.
                self.client._max_payload = 2 * HUGE_BYTES
                await self.say(message, {"output": {**output, "text": "x" * HUGE_BYTES}})
                self.note(request, answered=how)
                # The client would resend the same message on every new connection. Only a new process can recover.
                await asyncio.sleep(CLOSED_WITHIN_S)
                os._exit(CLOSED_OUT)
            case _:
                raise ValueError(f"unknown response mode {how}")
        self.note(request, answered=how)

    async def say(self, message: Msg, answer: dict[str, Any]) -> None:
        await self.client.publish(message.reply, json.dumps(answer).encode())


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--serve", required=True)
    parser.add_argument("--ledger", required=True)
    options = parser.parse_args()
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)

    async def told(error: Exception) -> None:
        print(f"connection: {error}", file=sys.stderr, flush=True)

    client = await nats.connect(
        os.environ["CP_NATS_URL"].split(","),
        user=os.environ["CP_NATS_USER"],
        password=os.environ["CP_NATS_PASSWORD"],
        name=options.serve,
        error_cb=told,
        max_reconnect_attempts=-1,
        reconnect_time_wait=0.5,
        connect_timeout=5,
        # The same as in the demo's worker.
        ping_interval=3,
        max_outstanding_pings=2,
        # Responses wait in this buffer while the broker is down, so it must have room for huge ones.
        pending_size=4 * HUGE_BYTES,
    )
    ledger = os.open(options.ledger, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
    worker = Worker(client, ledger)
    subject = f"cp.skill.{os.environ['CP_WORKSPACE']}.{options.serve}"
    await client.subscribe(subject, queue="worker", cb=worker.take)
    await client.flush()
    print(f"ready: serving {options.serve}", file=sys.stderr, flush=True)
    await stop.wait()
    await client.close()


asyncio.run(main())
