#!/usr/bin/env python3
"""Measures the overview and the search over HTTP, with many executions.

The rows are generated and written directly to the read model of a running control plane, because executions cannot be
submitted in the past. The read model's own triggers build the sums and the text index. Stops only what it started.
"""

import argparse
import json
import random
import sqlite3
import statistics
import sys
import tempfile
import time
import uuid
from collections.abc import Callable
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

sys.dont_write_bytecode = True

from queries import ROOT, Queries  # noqa: E402

# isort: split
from harness import expect, run_parts  # noqa: E402

DAYS = 89
DAY_MS = 86_400_000
REQUESTS = 40
TOPICS = ("Refund", "Invoice", "Payout", "Credit", "Deposit")


class Overview(Queries):
    def fill(self, count: int) -> None:
        self.token = self.command("user", "add", "bench", "--role", "approver")["token"]
        self.random = random.Random(1)
        first = int(time.time() * 1000) - DAYS * DAY_MS
        rows = [self.generate(place, first + place * DAYS * DAY_MS // count) for place in range(count)]
        self.sample = self.random.sample(rows, REQUESTS)
        with closing(sqlite3.connect(self.root / ".control-plane" / "read-model.sqlite")) as database, database:
            database.executemany(
                "INSERT INTO executions (place, workspace, id, version, status, waiting, waits, actor, text,"
                " text_folded, plan_hash, mode, created_at, updated_at, measures) VALUES (:place, 'demo', :id, 9,"
                " 'completed', 0, 0, 'agent', :text, lower(:text), hex(zeroblob(32)), 'autonomous', :at, :at,"
                " :measures)",
                rows,
            )
            database.executemany(
                "INSERT INTO search_terms (rowid, inputs, amounts) VALUES (:place, :inputs, :euros || 'p eur')", rows
            )
        counted = sum(it["count"] for it in self.ask("overview.get", {"periods": 92})["total"]["executions"])
        expect(counted == count, f"the overview counts {counted} executions")

    def generate(self, place: int, at: int) -> dict[str, Any]:
        verdict = self.random.choices(["autonomous", "assist", "blocked"], [75, 20, 5])[0]
        euros, payee = self.random.randint(5, 5000), f"customer{self.random.randrange(20_000)}@example.com"
        measures = {f"verdict:{verdict}": 1, f"money:EUR:{verdict}": euros * 100}
        if verdict == "assist":
            rule, decision = self.random.randrange(12), self.random.randrange(7)
            measures |= {f"rule:rule-{rule}": 1, f"decision:{decision}": 1, "decision:ms": 60_000}
        return {
            "place": place,
            "id": str(uuid.UUID(int=at << 80 | self.random.getrandbits(80), version=4)),
            "at": at,
            "text": f"{self.random.choice(TOPICS)} for order {place}",
            "measures": json.dumps(measures),
            "inputs": f"{euros * 100}\neur\nord-{place}\n{payee}",
            "euros": euros,
            "payee": payee,
        }

    def measure(self) -> None:
        week = (datetime.now(UTC) - timedelta(days=7)).isoformat()
        queries: dict[str, Callable[[dict[str, Any]], object]] = {
            "list without a filter": lambda _: self.find(),
            "overview, 7 days": lambda _: self.ask("overview.get", {"periods": 7}),
            "overview, 90 days": lambda _: self.ask("overview.get", {"periods": 90}),
            "list behind a chart": lambda _: self.find(segment="verdict:assist", createdFrom=week),
            "search, ID": lambda row: self.find(search=row["id"]),
            "search, input value": lambda row: self.find(search=row["payee"]),
            "search, amount": lambda row: self.find(search=f"{row['euros']}.00 EUR"),
            "search, 20% match": lambda _: self.find(search="refund"),
            "search, all match": lambda _: self.find(search="example.com"),
        }
        print(f"{'ms':<24}{'p50':>8}{'p95':>8}")
        for name, query in queries.items():
            times = []
            for row in self.sample:
                started = time.perf_counter()
                query(row)
                times.append((time.perf_counter() - started) * 1000)
            print(f"{name:<24}{statistics.median(times):>8.0f}{statistics.quantiles(times, n=20)[-1]:>8.0f}")

    def find(self, **filters: str) -> None:
        expect(self.ask("execution.list", {"limit": 100, **filters})["items"], f"nothing matches {filters}")


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "quick",
        help="directory of the `controlplane` binary (default: target/quick)")  # fmt: skip
    parser.add_argument("-n", "--executions", type=int, default=200_000, help="number of executions (default: 200000)")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="overview-") as root:
        check = Overview(options.binaries.resolve(), Path(root).resolve())
        parts: list[tuple[str, Callable[[], None]]] = [
            ("the control plane is running", check.start),
            ("the read model is filled", lambda: check.fill(options.executions)),
            ("the queries are measured", check.measure),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
