"""A copy of the example platform, and clients for its server."""

import asyncio
import json
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any, TypeVar

from harness import ROOT, expect
from network import free_port
from tools import WITHIN_S, Check

T = TypeVar("T")
Json = dict[str, Any]
Parts = list[tuple[str, Callable[[], None]]]
EXAMPLE = Path("deploy/demo/platform")
TRACE_ID = "4bf92f3577b34da6a3ce929d0e0e4736"


def until(probe: Callable[[], T | None], what: str) -> T:
    deadline = time.monotonic() + WITHIN_S
    while not (found := probe()):
        expect(time.monotonic() < deadline, f"timed out waiting for {what}")
        time.sleep(0.1)
    return found


class Site(Check):
    def __init__(self, binaries: Path, checkout: Path) -> None:
        super().__init__(binaries, checkout)
        self.pip(ROOT / "deploy/demo/clients/requirements.txt")
        sys.path.insert(0, str(checkout / "python"))
        server = os.environ.get("CONTROL_PLANE_NATS_SERVER") or self.run(str(ROOT / "deploy/get-nats-server")).strip()
        (checkout / "bin").mkdir()
        (checkout / "bin/nats-server").symlink_to(server)
        self.root = checkout / EXAMPLE
        shutil.copytree(ROOT / EXAMPLE, self.root, ignore=shutil.ignore_patterns(".*"))
        # pip builds the SDK in its own directory.
        shutil.copytree(ROOT / "shared/sdk/python", checkout / "shared/sdk/python")
        self.address = f"127.0.0.1:{free_port()}"
        self.config = self.root / "nats.conf"
        self.config.write_text(self.config.read_text().replace("127.0.0.1:4222", self.address))
        self.env |= {"NATS_URL": f"nats://{self.address}", "PATH": f"{checkout / 'bin'}{os.pathsep}{self.env['PATH']}"}
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def spawn(self, name: str, command: list[str], ready: str = "") -> subprocess.Popen[bytes]:
        log = self.root / f"{name}.log"
        process = self.processes.start(command, log, cwd=self.root, env=self.env)
        self.processes.until(process, log, ready)
        return process

    def output(self, name: str) -> str:
        return (self.root / f"{name}.log").read_text()

    def start_server(self) -> None:
        self.server = self.spawn("nats", ["nats-server", "-c", "nats.conf"], "Server is ready")

    def wait(self, coroutine: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(WITHIN_S)

    def connect(self, user: str, password: str | None = None, url: str | None = None) -> "Client":
        return Client(self, url or self.env["NATS_URL"], user, password or user)


class Client:
    """A connection that keeps running between calls."""

    def __init__(self, site: Site, url: str, user: str, password: str) -> None:
        import nats

        async def ignore(_: Exception) -> None:
            pass

        self.wait = site.wait
        options = {"user": user, "password": password, "error_cb": ignore, "reconnect_time_wait": 0.2}
        self.nats = self.wait(nats.connect(url, max_reconnect_attempts=300, **options))

    def close(self) -> None:
        self.wait(self.nats.close())

    def subscribe(self, subject: str) -> list[tuple[str, bytes]]:
        """Returns a list that receives each message."""
        received: list[tuple[str, bytes]] = []

        async def add(message: Any) -> None:
            received.append((message.subject, message.data))

        self.wait(self.nats.subscribe(subject, cb=add))
        self.wait(self.nats.flush())
        return received

    def store(self, subject: str, body: bytes, headers: dict[str, str] | None = None) -> int:
        return int(self.wait(self.nats.jetstream(timeout=30).publish(subject, body, headers=headers)).seq)

    def publish(self, event_id: str, uses: str, inputs: Json, principal: str = "billing", **fields: Any) -> None:
        from cloudevents.core.bindings.http import to_structured
        from cloudevents.core.formats.json import JSONFormat
        from cloudevents.core.v1.event import CloudEvent

        draft = {"steps": [{"id": "call", "uses": uses, "with": inputs}]}
        attributes = {"type": "controlPlane.intent.submit", "source": "/shop", "id": event_id}
        attributes["traceparent"] = f"00-{TRACE_ID}-00f067aa0ba902b7-01"
        event = CloudEvent(attributes, {"workspaceId": "demo", "text": event_id, "draft": draft} | fields)
        self.store(f"cp.inbox.demo.{principal}", to_structured(event, JSONFormat()).body)

    def fetch(self, principal: str = "billing", *, ack: bool = True) -> list[Json]:
        """Returns the outcomes that arrive within a second."""
        import nats

        async def fetch() -> list[Json]:
            outcomes = await self.nats.jetstream(prefix="cp.js").pull_subscribe_bind(principal, "CP_OUTCOMES_demo")
            try:
                messages = await outcomes.fetch(500, timeout=1)
            except (TimeoutError, nats.js.errors.ServiceUnavailableError):
                messages = []
            for message in messages if ack else []:
                await message.ack()
            await outcomes.unsubscribe()
            await self.nats.flush()
            return [json.loads(it.data) for it in messages]

        return self.wait(fetch())

    def outcomes(self, count: int, principal: str = "billing") -> list[Json]:
        """Returns at least this many different outcomes, in the order of their first delivery."""
        found: dict[str, Json] = {}

        def has_all() -> bool:
            found.update({it["id"]: it for it in self.fetch(principal)})
            return len(found) >= count

        until(has_all, f"{count} outcomes")
        return list(found.values())


def kinds(outcomes: list[Json]) -> list[tuple[str | None, str]]:
    return [(it.get("subject"), it["type"].removeprefix("controlPlane.outcome.")) for it in outcomes]
