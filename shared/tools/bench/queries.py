#!/usr/bin/env python3
"""Measures the size of the read model, and the queries that load events through it.

Runs two-step executions, and then reports the time of each query and the CPU time of the projector and the broker.
Requires Linux, and stops only the processes that it started.
"""

import argparse
import json
import os
import re
import sqlite3
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "shared" / "testing" / "check"))
sys.dont_write_bytecode = True

from harness import expect, run_parts  # noqa: E402
from tools import Check  # noqa: E402

CONCURRENCY = 16
ROUNDS = 3
SAMPLE = 100
WINDOW_EVENTS = 8192
ARCHIVED_WITHIN_S = 1200
STEP = {"uses": "core.echo/echo", "with": {"message": "hello"}}
INTENT = {"text": "Say two things", "draft": {"steps": [STEP | {"id": "a"}, STEP | {"id": "b", "needs": ["a"]}]}}


class Queries(Check):
    def fill(self, count: int) -> None:
        roles = [word for role in ("submitter", "auditor", "approver") for word in ("--role", role)]
        self.token = self.command("user", "add", "bench", *roles)["token"]
        self.run("controlplane", "policy", "default", "--write", "bundle")
        self.start_position = self.ask("execution.list", {})["position"]
        empty = self.database_bytes()
        intent = INTENT | {"workspaceId": "demo", "waitMs": 15_000}
        with ThreadPoolExecutor(CONCURRENCY) as pool:
            self.ids = [it["executionId"] for it in pool.map(lambda _: self.ask("intent.submit", intent), range(count))]
        self.uncollected = iter(self.ids)
        self.ask("evidence.checkpoint", {})
        self.events = self.select("SELECT COUNT(*) FROM events WHERE kind = 'execution'")
        size = (self.database_bytes() - empty) // count
        print(f"{count} executions, {self.events} events; the read model has {size} bytes per execution")

    def select(self, query: str) -> int:
        file = self.root / ".control-plane" / "read-model.sqlite"
        with closing(sqlite3.connect(f"{file.as_uri()}?mode=ro", uri=True)) as database:
            return int(database.execute(query).fetchone()[0])

    def database_bytes(self) -> int:
        return self.select("PRAGMA page_count") * self.select("PRAGMA page_size")

    def open(self, path: str, body: bytes | None, headers: dict[str, str]) -> Any:
        headers = headers | {"Authorization": f"Bearer {self.token}"}
        while True:
            try:
                return urlopen(Request(f"{self.env['CONTROL_PLANE_URL']}/v1/{path}", body, headers), timeout=60)
            except HTTPError as error:
                expect(error.code == 429, f"`{path}` failed", error.read().decode())
                time.sleep(float(error.headers.get("Retry-After", 1)))

    def ask(self, operation: str, fields: dict[str, Any]) -> Any:
        with self.open(operation, json.dumps(fields).encode(), {"Content-Type": "application/json"}) as response:
            return json.load(response)

    def export(self) -> None:
        page = self.ask("event.list", {"limit": 500})
        while page["hasMore"]:
            page = self.ask("event.list", {"limit": 500, "cursor": page["cursor"]})

    def catch_up(self, query: str, count: int) -> None:
        with self.open(f"events{query}", None, {"Last-Event-ID": self.start_position}) as feed:
            events = (line for line in feed if line.startswith(b"data:"))
            expect(sum(1 for _ in zip(range(count), events, strict=False)) == count, "the feed ended early")

    def cpu_ms(self, name: str) -> float:
        """Returns the CPU time of the process with this name that runs in the benchmark's directory."""
        for process in Path("/proc").glob("[0-9]*"):
            try:
                if (process / "comm").read_text().strip() == name and (process / "cwd").resolve() == self.root:
                    fields = (process / "stat").read_text().rpartition(")")[2].split()
                    return (int(fields[11]) + int(fields[12])) * 1000 / os.sysconf("SC_CLK_TCK")
            except OSError:
                continue
        raise ProcessLookupError(name)

    def cost(self, query: Callable[[], object]) -> list[float]:
        def clocks() -> list[float]:
            return [time.perf_counter() * 1000, self.cpu_ms("projector"), self.cpu_ms("nats-server")]

        before = clocks()
        query()
        return [end - start for start, end in zip(before, clocks(), strict=True)]

    def measure(self) -> None:
        sample = [{"executionId": it} for it in self.ids[:: len(self.ids) // SAMPLE][:SAMPLE]]
        queries: dict[str, Callable[[], object]] = {
            f"{SAMPLE} x evidence": lambda: [self.ask("evidence.get", it) for it in sample],
            "policy simulate": lambda: self.command("policy", "simulate", "bundle"),
            "export": self.export,
            "feed, all events": lambda: self.catch_up("", self.events),
            "feed, one type": lambda: self.catch_up("?type=execution.completed", len(self.ids)),
            f"{SAMPLE} x refold": self.refold,
        }
        print(f"{'ms':<20}{'elapsed':>10}{'projector':>10}{'broker':>10}")
        for name, query in queries.items():
            columns = zip(*(self.cost(query) for _ in range(ROUNDS)), strict=True)
            print(f"{name:<20}" + "".join(f"{statistics.median(it):>10.0f}" for it in columns), flush=True)

    def refold(self) -> None:
        """Collects results. The projector has no cached state for these executions, so it folds them again."""
        for _ in range(SAMPLE):
            report = {"executionId": next(self.uncollected), "state": "collected"}
            position = self.ask("execution.caller.report", report)["position"]
        self.ask("execution.list", {"atLeast": position})

    def wait_until_archived(self) -> None:
        log = self.root / ".control-plane" / "logs" / "projector.log"
        deadline = time.monotonic() + ARCHIVED_WITHIN_S
        while True:
            purges = (line for line in log.read_text().splitlines() if "archived and purged" in line)
            purged = max(map(int, re.findall(r"sequence\W+(\d+)", "\n".join(purges))), default=0)
            if purged >= self.events - WINDOW_EVENTS:
                print(f"{purged} events are archived")
                return
            expect(time.monotonic() < deadline, "the events were not archived")
            time.sleep(20)


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "quick",
        help="directory of the `controlplane` binary (default: target/quick)")  # fmt: skip
    parser.add_argument("-n", "--executions", type=int, default=10_000, help="number of executions (default: 10000)")
    parser.add_argument("--archived", action="store_true", help="measure again after archiving, in about 10 minutes")
    options = parser.parse_args()
    if options.executions < 2000:
        parser.error("--executions must be at least 2000")
    with tempfile.TemporaryDirectory(prefix="queries-") as root:
        check = Queries(options.binaries.resolve(), Path(root).resolve())
        check.env |= {"CONTROL_PLANE_LIVE_AGE": "10m", "CONTROL_PLANE_LIVE_EVENTS": "1"}
        parts = [
            ("the control plane is running", check.start),
            ("the log is filled", lambda: check.fill(options.executions)),
            ("live events are measured", check.measure),
        ]
        if options.archived:
            parts += [("the log is archived", check.wait_until_archived), ("the archive is measured", check.measure)]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
