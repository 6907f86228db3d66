"""Relays bytes between services and brokers, and can delay or block them.

It takes the place of a switch: blocked bytes are not lost and cause no reset, they just do not arrive. The first line
of standard input lists the routes. Each later line is a JSON object: {"from", "to", "delayMs", "hole"}, or {"from",
"to", "break": true}, which closes the existing connections.
"""

import asyncio
import json
import os
import sys
from typing import Any

# The number of bytes buffered per direction of a connection. Beyond that, the sender blocks.
HELD_BYTES_MAX = 4 * 1024 * 1024
CHUNK_BYTES = 64 * 1024


class Route:
    """The route from one place to one broker."""

    def __init__(self, source: str, target: str, listen: list[Any], connect: list[Any]) -> None:
        self.source = source
        self.target = target
        self.listen = tuple(listen)
        self.connect = tuple(connect)
        self.delay = 0.0
        self.passes = asyncio.Event()
        self.passes.set()
        # One direction of each connection. When it closes, the other direction closes too.
        self.pumps: set[asyncio.Task[None]] = set()

    def end_connections(self) -> None:
        for pump in self.pumps:
            pump.cancel()

    def set(self, delay_ms: float, hole: bool) -> None:
        self.delay = delay_ms / 1000
        if hole:
            self.passes.clear()
        else:
            self.passes.set()

    async def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await self.passes.wait()
            far_reader, far_writer = await asyncio.open_connection(*self.connect)
        except OSError:
            writer.close()
            return
        pumps = [
            asyncio.create_task(self.pump(reader, far_writer)),
            asyncio.create_task(self.pump(far_reader, writer)),
        ]
        # Neither NATS nor HTTP half-closes a connection, so closing one direction closes both.
        self.pumps.add(pumps[0])
        await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
        self.pumps.discard(pumps[0])
        for pump in pumps:
            pump.cancel()
        await asyncio.gather(*pumps, return_exceptions=True)
        for side in (writer, far_writer):
            side.close()

    async def pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        loop = asyncio.get_running_loop()
        queue: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(HELD_BYTES_MAX // CHUNK_BYTES)

        async def take() -> None:
            while True:
                chunk = await reader.read(CHUNK_BYTES)
                await queue.put((loop.time() + self.delay, chunk))
                if not chunk:
                    return

        taking = asyncio.create_task(take())
        try:
            while True:
                due, chunk = await queue.get()
                if (wait := due - loop.time()) > 0:
                    await asyncio.sleep(wait)
                await self.passes.wait()
                if not chunk:
                    return
                writer.write(chunk)
                await writer.drain()
        except OSError:
            return
        finally:
            taking.cancel()


async def main() -> None:
    loop = asyncio.get_running_loop()
    stdin = asyncio.StreamReader()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(stdin), sys.stdin)
    routes = [Route(**route) for route in json.loads(await stdin.readline())]
    for route in routes:
        await asyncio.start_server(route.accept, *route.listen)
    print("ready", flush=True)
    while line := await stdin.readline():
        told = json.loads(line)
        for route in routes:
            if told["from"] in (route.source, "*") and told["to"] in (route.target, "*"):
                if told.get("break"):
                    route.end_connections()
                else:
                    route.set(told["delayMs"], told["hole"])
    # Exiting closes all connections. An orderly shutdown would make asyncio warn about each one.
    os._exit(0)


asyncio.run(main())
