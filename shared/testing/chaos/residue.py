#!/usr/bin/env python3
"""Measures which copies of a removed message remain in the files of a three-server cluster.

Each method of removal gets its own stream with 2,000 messages, one of which contains a marker. The script removes that
message, and searches every server's message blocks and Raft logs for the marker. Requires the package `nats-py`.
"""

import argparse
import asyncio
import json
import socket
import subprocess
import tempfile
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import nats
from nats.aio.client import Client

ROOT = Path(__file__).resolve().parents[3]
MESSAGES, MARKED = 2000, 1000
# Enough to make a server compact its Raft log, which it does beyond 8 MiB, and discard the old blocks.
FILLER_MIB = 24


class Cluster:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.binary = subprocess.check_output([ROOT / "deploy" / "get-nats-server"], text=True).strip()
        with ExitStack() as stack:
            listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(6)]
            self.ports = [listener.getsockname()[1] for listener in listeners]
        self.servers: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, index: int) -> None:
        routes = [f"nats://127.0.0.1:{port}" for port in self.ports[3:]]
        self.servers[index] = subprocess.Popen(
            [self.binary, "-a", "127.0.0.1", "-p", str(self.ports[index]), "-n", f"n{index}", "-js",
             "-sd", self.root / str(index), "--cluster_name", "residue", "--cluster", routes[index],
             "--routes", ",".join(routes)],
            stderr=subprocess.DEVNULL,
        )  # fmt: skip

    def kill(self, index: int) -> None:
        server = self.servers.pop(index)
        server.kill()
        server.wait()

    def copies(self, marker: bytes) -> str:
        """Counts the servers that have the marker in their message blocks, and in their Raft logs."""
        blocks: set[str] = set()
        raft: set[str] = set()
        for path in self.root.rglob("*"):
            if path.is_file() and marker in path.read_bytes():
                (raft if "_js_" in path.parts else blocks).add(path.relative_to(self.root).parts[0])
        return f"blocks on {len(blocks)} servers, Raft logs on {len(raft)}"


class Stream:
    def __init__(self, client: Client, name: str) -> None:
        self.client, self.name, self.marker = client, name, f"<marker of {name}>".encode()

    async def api(self, operation: str, **request: object) -> dict[str, Any]:
        """Sends a request, and retries while the cluster elects a leader."""
        error: object = None
        for _ in range(30):
            try:
                body = json.dumps(request).encode() if request else b""
                reply = await self.client.request(f"$JS.API.STREAM.{operation}.{self.name}", body, timeout=2)
                response: dict[str, Any] = json.loads(reply.data)
                if not (error := response.get("error")):
                    return response
            except nats.errors.Error as failure:
                error = failure
            await asyncio.sleep(1)
        raise RuntimeError(f"{operation} failed on {self.name}: {error}")

    async def create(self, deny_delete: bool) -> None:
        await self.api("CREATE", name=self.name, subjects=[f"{self.name}.>"], num_replicas=3, deny_delete=deny_delete)
        for sequence in range(1, MESSAGES + 1):
            body = (self.marker if sequence == MARKED else b"").ljust(1000, b".")
            await self.client.request(f"{self.name}.{sequence}", body, timeout=10)

    async def purge_subject(self) -> None:
        await self.api("PURGE", filter=f"{self.name}.{MARKED}")

    async def purge_prefix(self) -> None:
        await self.api("PURGE", seq=MARKED + 1)

    async def delete(self) -> None:
        await self.api("MSG.DELETE", seq=MARKED)

    async def fill(self) -> None:
        for _ in range(FILLER_MIB * 2):
            await self.client.request(f"{self.name}.filler", bytes(512 * 1024), timeout=10)

    async def delete_and_fill(self) -> None:
        await self.delete()
        await self.fill()

    async def fill_and_purge_prefix(self) -> None:
        await self.fill()
        await self.api("PURGE", keep=1)

    async def purge_and_recreate(self) -> None:
        await self.purge_subject()
        inbox = await self.client.subscribe(self.client.new_inbox())
        snapshot, chunks = await self.api("SNAPSHOT", deliver_subject=inbox.subject, no_consumers=True), []
        while (chunk := await inbox.next_msg(timeout=10)).data:
            chunks.append(chunk.data)
            if chunk.reply:
                await self.client.publish(chunk.reply)
        await self.api("DELETE")
        restore = await self.api("RESTORE", config=snapshot["config"] | {"deny_delete": False}, state=snapshot["state"])
        for data in [*chunks, b""]:
            await self.client.request(restore["deliver_subject"], data, timeout=30)
        info = await self.api("INFO")
        found = (info["state"]["last_seq"], info["state"]["messages"], info["config"]["deny_delete"])
        if found != (MESSAGES, MESSAGES - 1, False):
            raise RuntimeError(f"the stream changed when it was recreated: {info}")


METHODS: list[Callable[[Stream], Awaitable[None]]] = [
    Stream.purge_subject, Stream.purge_prefix, Stream.delete, Stream.delete_and_fill, Stream.fill_and_purge_prefix,
    Stream.purge_and_recreate,
]  # fmt: skip


async def measure(cluster: Cluster, delay_s: int, has_outage: bool) -> None:
    async def ignore(_: Exception) -> None:
        """The server is still starting."""

    client = await nats.connect(f"nats://127.0.0.1:{cluster.ports[0]}", error_cb=ignore)
    streams = [(Stream(client, method.__name__), method) for method in METHODS]
    for stream, _ in streams:
        await stream.create(deny_delete="delete" not in stream.name)
    if has_outage:
        # Let the third server store the messages before it fails.
        await asyncio.sleep(5)
        cluster.kill(2)
    for stream, method in streams:
        await stream.api("INFO")
        # A stream with three replicas cannot be created without the third server.
        if has_outage and method is Stream.purge_and_recreate:
            await asyncio.sleep(delay_s)
            cluster.start(2)
            await asyncio.sleep(10)
        await method(stream)
    for wait_s in (10, delay_s):
        await asyncio.sleep(wait_s)
        print(f"{wait_s} s later:")
        for stream, _ in streams:
            print(f"  {stream.name:24}{cluster.copies(stream.marker)}")
    await client.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--delay", type=int, default=420, metavar="SECONDS", help="time before the second search")
    parser.add_argument("--outage", action="store_true", help="keep one server down during the removals and the delay")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="residue-") as root:
        cluster = Cluster(Path(root))
        try:
            for index in range(3):
                cluster.start(index)
            asyncio.run(measure(cluster, arguments.delay, arguments.outage))
        finally:
            for index in list(cluster.servers):
                cluster.kill(index)


if __name__ == "__main__":
    main()
