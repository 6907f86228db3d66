#!/usr/bin/env python3
"""Counts the broker traffic of each kind of call, and fails if a count is 10% above its value in `costs.json`.

The counts come from the broker's protocol trace, so they apply to any build. A slow machine only adds traffic, so the
check uses the lowest count of several calls, and `--update` stores the median. Traffic that depends on time is omitted:
the projection, the backup, heartbeats, and requests that renew a cache.
"""

import argparse
import json
import re
import shlex
import statistics
import sys
import tempfile
import urllib.request
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "shared" / "testing" / "check"))
sys.dont_write_bytecode = True

from calls import SERVER, governed_paths  # noqa: E402
from harness import expect, node, run_parts  # noqa: E402
from tools import WITHIN_S, Check, options  # noqa: E402

COMMITTED = Path(__file__).with_suffix(".json")
TOLERANCE = 1.1
WARM_UP, CALLS = 2, 15
TRACE = "broker.trace"
# A message from or to a process on the path of a call. The line after a published message is usually its payload.
OPERATION = re.compile(
    r'user:(?P<user>intake|planner|verifier|executor|worker)" - (?:<<-|->>) '
    r"\[(?P<headers>H?)(?P<verb>PUB|MSG) (?P<arguments>[^]]+)\]\n(?P<payload>.*MSG_PAYLOAD.*)?"
)
PERIODIC = re.compile(r"\.CONSUMER\.(MSG\.NEXT|INFO)\.|^(intake|executor) \S+\.INFO\.\w+_CATALOGUE|_index\.erasures")
MEASURES = ("events", "event bytes", "published", "requests", "received")


def start_with_trace(check: Check) -> None:
    server = check.env.get("CONTROL_PLANE_NATS_SERVER") or check.run(str(ROOT / "deploy" / "get-nats-server")).strip()
    command = shlex.join([server, "--trace", "--log", str(check.root / TRACE)])
    wrapper = check.root / "nats-server"
    wrapper.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    wrapper.chmod(0o700)
    check.env["CONTROL_PLANE_NATS_SERVER"] = str(wrapper)
    check.start()


def count(trace: str) -> Counter[str]:
    counts = Counter[str]()
    periodic_replies: set[str] = set()
    for operation in OPERATION.finditer(trace):
        subject, *others, size = operation["arguments"].split()
        header_size = others.pop() if operation["headers"] else None
        if operation["verb"] == "MSG":
            # A heartbeat or a status has only headers.
            counts["received"] += size != header_size and subject not in periodic_replies
            continue
        # What remains of the arguments is the reply subject, if there is one.
        if PERIODIC.search(f"{operation['user']} {subject} {operation['payload']}"):
            periodic_replies.update(others)
            continue
        counts.update({"published": 1, "requests": len(others)})
        if subject.startswith("controlPlane."):
            counts.update({"events": 1, "event bytes": int(size)})
    return counts


def five_steps(check: Check, number: int) -> None:
    names = [f"step-{it}" for it in range(5)]
    steps = [
        {"id": name, "uses": "core.echo/echo", "needs": names[:index][-1:], "with": {"message": f"{name} of {number}"}}
        for index, name in enumerate(names)
    ]
    body = {"workspaceId": "demo", "text": "Echo five messages", "draft": {"steps": steps}, "waitMs": 15_000}
    headers = {"Authorization": f"Bearer {check.env['CONTROL_PLANE_TOKEN']}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"{check.env['CONTROL_PLANE_URL']}/v1/intents", json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, timeout=WITHIN_S) as response:
        output = json.load(response)
    expect(output["status"] == "completed", "the execution did not complete", json.dumps(output))


def sample(check: Check, call: Callable[[int], object]) -> dict[str, list[int]]:
    """Returns the values of each measure, one per call."""
    samples = []
    with (check.root / TRACE).open(errors="replace") as trace:
        for number in range(WARM_UP + CALLS):
            call(number)
            samples.append(count(trace.read()))
    return {measure: [it[measure] for it in samples[WARM_UP:]] for measure in MEASURES}


def compare(check: Check, arguments: argparse.Namespace) -> None:
    with governed_paths(check) as paths:
        samples = {name: sample(check, call) for name, call in paths.items()}
    samples["five steps"] = sample(check, partial(five_steps, check))
    medians = {name: {it: statistics.median_low(row[it]) for it in MEASURES} for name, row in samples.items()}
    print(" " * 12 + "".join(f"{it:>13}" for it in MEASURES))
    for name, row in medians.items():
        print(f"{name:<12}" + "".join(f"{it:>13}" for it in row.values()))
        expect(all(row.values()), "a count is zero: the format of the broker's trace may have changed")
    if arguments.update:
        COMMITTED.write_text(json.dumps(medians, indent=2) + "\n")
    committed = json.loads(COMMITTED.read_text())
    increases = [
        f"{name}: `{measure}` rose from {committed[name][measure]} to at least {min(values)}"
        for name, measures in samples.items()
        for measure, values in measures.items()
        if min(values) > committed[name][measure] * TOLERANCE
    ]
    expect(not increases, "remove the added work, or accept it with `--update`", "\n".join(increases))


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("--update", action="store_true", help="store the counts; use a debug build, as CI does")
    arguments = parser.parse_args()
    if not node("the counts"):
        return 0
    with tempfile.TemporaryDirectory(prefix="costs-") as root:
        check = Check(arguments.binaries.resolve(), Path(root).resolve())
        parts: list[tuple[str, Callable[[], None]]] = [
            ("the control plane is running", partial(start_with_trace, check)),
            ("the server and SDK are installed", check.install),
            ("the server's tools are attached", partial(check.attach, "everything", ["node", SERVER])),
            ("no count has risen", partial(compare, check, arguments)),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
