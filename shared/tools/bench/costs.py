#!/usr/bin/env python3
"""Counts the work of each kind of call, and fails if a count is 10% above its value in `costs.json`.

A slow machine only adds work, so one call within the limits is enough, whereas `--update` stores medians.
Instructions, allocations and SQL statements are those of the five services, and need Valgrind on x86-64 Linux.
"""

import argparse
import itertools
import json
import sqlite3
import statistics
import sys
import tempfile
import time
import urllib.request
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "shared" / "testing" / "check"))
sys.dont_write_bytecode = True

import broker_trace  # noqa: E402
import callgrind  # noqa: E402
from calls import SERVER, governed_paths, open_task  # noqa: E402
from harness import expect, node, run_parts  # noqa: E402
from tools import WITHIN_S, Check, options  # noqa: E402

COMMITTED = Path(__file__).with_suffix(".json")
TOLERANCE = 1.1
WARM_UP, CALLS_MIN, CALLS_MAX = 2, 3, 15

Call = Callable[[int], object]


def submit(check: Check, token: str, **fields: object) -> None:
    body = {"workspaceId": "demo", "text": "Echo the messages", "waitMs": 15_000, **fields}
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"{check.env['CONTROL_PLANE_URL']}/v1/intents", json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, timeout=WITHIN_S) as response:
        response.read()


def five_steps(check: Check, number: int) -> None:
    names = [f"step-{it}" for it in range(5)]
    steps = [
        {"id": name, "uses": "core.echo/echo", "needs": names[:index][-1:], "with": {"message": f"{name} of {number}"}}
        for index, name in enumerate(names)
    ]
    submit(check, check.env["CONTROL_PLANE_TOKEN"], draft={"steps": steps})


def tool_call(check: Check, token: str, number: int) -> None:
    """Submits a call as `/mcp` does, which would take another path for services that Valgrind slows down."""
    step = {"id": "call", "uses": "everything/echo", "with": {"message": f"call {number}"}}
    submit(check, token, draft={"steps": [step]}, channelKey="mcp", join="if_approval_required")


class Costs:
    def __init__(self, check: Check, arguments: argparse.Namespace) -> None:
        self.check = check
        self.arguments = arguments
        self.committed: dict[str, dict[str, int]] = json.loads(COMMITTED.read_text())
        self.increases: list[str] = []
        self.calls = 0

    def make(self, call: Call) -> None:
        self.calls += 1
        call(self.calls)

    def await_projection(self) -> None:
        """Reads the file, because a query would add to the projector's counts."""
        deadline = time.monotonic() + WITHIN_S
        query = "SELECT count(*) FROM executions WHERE status = 'completed'"
        with closing(sqlite3.connect(self.check.root / ".control-plane" / "read-model.sqlite")) as database:
            while database.execute(query).fetchall()[0][0] < self.calls:
                expect(time.monotonic() < deadline, "a call did not complete")
                time.sleep(0.1)

    def traffic(self, call: Call) -> Iterator[Counter[str]]:
        with (self.check.root / broker_trace.TRACE).open(errors="replace") as trace:
            while True:
                self.make(call)
                self.await_projection()
                yield broker_trace.count(trace.read())

    def work(self, services: callgrind.CountedServices, call: Call) -> Iterator[Counter[str]]:
        while True:
            # At normal speed, it stores all of a call's events in one transaction.
            with services.paused("projector"):
                self.make(call)
            self.await_projection()
            yield services.take_counts()

    def compare(self, path: str, measures: tuple[str, ...], counts: Iterator[Counter[str]]) -> None:
        committed, samples = self.committed[path], []
        for sample in itertools.islice(counts, WARM_UP, WARM_UP + CALLS_MAX):
            samples.append(sample)
            lowest = {name: min(it[name] for it in samples) for name in measures}
            risen = [name for name in measures if lowest[name] > committed.get(name, 0) * TOLERANCE]
            if len(samples) >= CALLS_MIN and (self.arguments.update or not risen):
                break
        medians = {name: statistics.median_low(it[name] for it in samples) for name in measures}
        print(f"{path + ':':<12}" + ", ".join(f"{count:,} {name}" for name, count in medians.items()), flush=True)
        expect(all(medians.values()), "a count is zero: the binary lacks symbols, or a tool's format has changed")
        if self.arguments.update:
            committed.update(medians)
        else:
            self.increases += [f"{path}: `{it}` rose from {committed.get(it)} to at least {lowest[it]}" for it in risen]

    def run(self) -> None:
        check = self.check
        with governed_paths(check) as governed:
            paths: dict[str, Call] = {**governed, "five steps": partial(five_steps, check)}
            for path, call in paths.items():
                self.compare(path, broker_trace.MEASURES, self.traffic(call))
        if valgrind := callgrind.find_valgrind():
            paths["governed"] = partial(tool_call, check, check.env["CONTROL_PLANE_TOKEN"])
            paths["in a task"] = partial(tool_call, check, open_task(check))
            services = callgrind.CountedServices(check, valgrind, self.arguments.profiles)
            for path, call in paths.items():
                self.compare(path, callgrind.MEASURES, self.work(services, call))
        if self.arguments.update:
            COMMITTED.write_text(json.dumps(self.committed, indent=2) + "\n")
        expect(not self.increases, "remove the added work, or accept it with `--update`", "\n".join(self.increases))


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("--update", action="store_true", help="store the counts; use a debug build, as CI does")
    parser.add_argument("--profiles", type=Path, metavar="DIR", help="keep the profiles, for `callgrind_annotate`")
    arguments = parser.parse_args()
    if not node("the counts"):
        return 0
    with tempfile.TemporaryDirectory(prefix="costs-") as root:
        check = Check(arguments.binaries.resolve(), Path(root).resolve())
        parts: list[tuple[str, Callable[[], None]]] = [
            ("the control plane is running", partial(broker_trace.start_with_trace, check)),
            ("the server and SDK are installed", check.install),
            ("the server's tools are attached", partial(check.attach, "everything", ["node", SERVER])),
            ("no count has risen", Costs(check, arguments).run),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
