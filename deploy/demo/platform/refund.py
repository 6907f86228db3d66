"""A service that requests the refund of an order, and prints outcomes until that refund has ended."""

import asyncio
import json
import os
import sys

import nats
from cloudevents.core.bindings.http import to_structured
from cloudevents.core.formats.json import JSONFormat
from cloudevents.core.v1.event import CloudEvent


async def main(order: str) -> None:
    shop = await nats.connect(os.environ.get("NATS_URL", "nats://127.0.0.1:4222"), user="shop", password="shop")
    step = {"id": "pay", "uses": "bank/refund", "with": {"order": order, "cents": 24000, "currency": "EUR"}}
    intent = {"workspaceId": "demo", "text": f"Refund {order}", "draft": {"steps": [step]}}
    event = CloudEvent({"type": "controlPlane.intent.submit", "source": "/shop/refunds", "id": order}, intent)
    await shop.jetstream().publish("cp.inbox.demo.billing", to_structured(event, JSONFormat()).body)

    outcomes = await shop.jetstream(prefix="cp.js").pull_subscribe_bind("billing", stream="CP_OUTCOMES_demo")
    has_ended = False
    while not has_ended:
        try:
            [message] = await outcomes.fetch()
        except (TimeoutError, nats.js.errors.ServiceUnavailableError):
            continue
        outcome = JSONFormat().read(CloudEvent, message.data)
        data = outcome.get_data()
        print(outcome.get_subject(), outcome.get_type(), data["text"], flush=True)
        if outcome.get_type() == "controlPlane.outcome.done":
            query = json.dumps({"executionId": data["executionId"], "includePayloads": True})
            response = await shop.request("cp.api.demo.billing.execution.get", query.encode(), timeout=10)
            print(json.loads(response.data)["values"][0]["output"], flush=True)
        await message.ack_sync()
        has_ended = outcome.get_subject() == order and outcome.get_type() != "controlPlane.outcome.waiting"
    await shop.close()


asyncio.run(main(sys.argv[1]))
