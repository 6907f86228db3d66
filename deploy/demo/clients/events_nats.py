"""Submits an intent as a CloudEvent through the durable inbox, twice in structured mode and twice in binary mode.

The four messages create a single execution. An acknowledged message is stored until a service consumes it, even if no
service is running.
"""

import asyncio
import os
import sys
from pathlib import Path

import nats
from cloudevents.core.bindings.http import to_binary, to_structured
from cloudevents.core.formats.json import JSONFormat
from cloudevents.core.v1.event import CloudEvent

# The user name is `<workspace>.<principal>`. The broker allows it to publish only to its own inbox.
USER = os.environ["CONTROL_PLANE_NATS_USER"]


async def main(order: str) -> None:
    broker = await nats.connect(
        os.environ["CONTROL_PLANE_NATS_URL"],
        user=USER,
        password=Path(os.environ["CONTROL_PLANE_NATS_PASSWORD_FILE"]).read_text().strip(),
        ping_interval=3,  # disconnect after 9 s if the broker's host is down
    )
    draft = {"steps": [{"id": "say", "uses": "core.echo/echo", "with": {"message": order}}]}
    event = CloudEvent(
        {"id": order, "source": "/shop", "type": "controlPlane.intent.submit", "datacontenttype": "application/json"},
        {"workspaceId": "demo", "text": f"Say {order}", "draft": draft},
    )
    for encode in (to_structured, to_binary, to_structured, to_binary):
        # NATS supports the same two modes, with the same headers as HTTP.
        message = encode(event, JSONFormat())
        kept = await broker.jetstream().publish(f"cp.inbox.{USER}", message.body, headers=message.headers)
        print(encode.__name__, "is kept in", kept.stream, "as", kept.seq)
    await broker.close()


asyncio.run(main(sys.argv[1]))
