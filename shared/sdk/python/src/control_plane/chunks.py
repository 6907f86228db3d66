"""Calls and replies that are too large for one message.

`shared/docs/reference/worker-protocol.md` defines the protocol.
"""

import contextlib
import dataclasses
import json
import uuid
from collections.abc import AsyncIterator

from nats.aio.client import Client
from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

# Only the executor may call a worker. A consumer can also make the broker deliver stored messages to any subject.
CALLER_INBOX = "_INBOX_executor."
# The last token of the subject on which large calls are announced.
OFFERS = ".chunks"
INLINE_BYTES_MAX = 1024 * 1024
CHUNK_BYTES = 512 * 1024
CALL_BYTES_MAX = 32 * 1024 * 1024
# A transfer without a request for this long is abandoned.
IDLE_S = 30


def to_remember(reply: str) -> str:
    """Returns the reply to store for repeated calls. A large reply is not stored, because it would evict other keys."""
    if len(reply) <= INLINE_BYTES_MAX:
        return reply
    message = "the call succeeded earlier, but its result was too large to keep"
    error = {"code": "RESULT_EXPIRED", "message": message, "retryable": False, "mayHaveBeenDone": True}
    return json.dumps({"error": error})


async def receive(client: Client, offer: Msg) -> Msg:
    """Receives an announced call and returns it as one message, with the reply subject of the last chunk."""
    length = _number(offer, "Cp-Length")
    if length > CALL_BYTES_MAX:
        raise ValueError(f"the call has {length} bytes, and the limit is {CALL_BYTES_MAX}")
    subject, request, body = offer.subject.removesuffix(OFFERS), offer, bytearray()
    async with _transfer(client, subject) as (name, requests):
        while len(body) < length:
            await client.publish(request.reply, headers={"Cp-Upload": name})
            request = await _next(requests)
            if _number(request, "Cp-Offset") != len(body) or not 0 < len(request.data) <= length - len(body):
                raise ValueError("a chunk has an invalid `Cp-Offset` or length")
            body += request.data
    return dataclasses.replace(offer, subject=subject, reply=request.reply, data=bytes(body))


async def send(client: Client, call: Msg, reply: bytes) -> None:
    """Sends a reply, in chunks if that is needed and the caller supports it."""
    accepts = [name.strip() for name in (call.headers or {}).get("Cp-Accepts", "").split(",")]
    if len(reply) <= INLINE_BYTES_MAX or "chunks" not in accepts:
        await client.publish(call.reply, reply)
        return
    async with _transfer(client, call.subject) as (name, requests):
        await client.publish(call.reply, headers={"Cp-Download": name, "Cp-Length": str(len(reply))})
        end = 0
        while end < len(reply):
            request = await _next(requests)
            offset = _number(request, "Cp-Offset")
            end = offset + CHUNK_BYTES
            await client.publish(request.reply, reply[offset:end])


@contextlib.asynccontextmanager
async def _transfer(client: Client, subject: str) -> AsyncIterator[tuple[str, Subscription]]:
    name = uuid.uuid4().hex
    requests = await client.subscribe(f"{subject}.{name}")
    try:
        yield name, requests
    finally:
        await requests.unsubscribe()


async def _next(requests: Subscription) -> Msg:
    request = await requests.next_msg(IDLE_S)
    if request.subject != requests.subject or not request.reply.startswith(CALLER_INBOX):
        raise ValueError("a chunk was not sent by the executor")
    return request


def _number(message: Msg, header: str) -> int:
    return int((message.headers or {})[header])
