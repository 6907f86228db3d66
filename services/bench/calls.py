#!/usr/bin/env python3
"""Measures the latency that the control plane adds to a tool call.

One agent calls a reference server's `echo` tool directly, over stdio. Another calls it through `/mcp`, where the call
is planned, evaluated, recorded, and executed by a bridge that also uses stdio to reach its own server. The agents
alternate, one call at a time. Installs the server and SDK in a temporary directory, and stops only the processes that
it started.
"""

import argparse
import os
import platform
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "deploy" / folder) for folder in ("check", "demo/clients")]
sys.dont_write_bytecode = True

from check import expect, node, run_parts  # noqa: E402
from tools import Agent, Check  # noqa: E402

SERVER = "node_modules/@modelcontextprotocol/server-everything/dist/index.js"
# The number of warm-up calls, which are not measured.
WARM_UP = 20


def ms(agent: Agent, tool: str, number: int) -> float:
    """Returns the duration of one call in milliseconds."""
    message = f"call {number}"
    began = time.perf_counter()
    answer = agent.call(tool, message=message)
    took = (time.perf_counter() - began) * 1000
    expect(message in answer["text"] and not answer["isError"], f"`{tool}` did not echo the message", str(answer))
    return took


def measure(check: Check, calls: int) -> None:
    agents = {
        "bare": (Agent(check, "node", SERVER), "echo"),
        "governed": (Agent(check), "everything__echo"),
    }
    took: dict[str, list[float]] = {name: [] for name in agents}
    for number in range(WARM_UP + calls):
        for name, (agent, tool) in agents.items():
            took[name].append(ms(agent, tool, number))
    for agent, _ in agents.values():
        agent.close()
    print(f"\n{calls} calls of each kind, alternating, one at a time; {os.cpu_count()} cores ({platform.machine()}), "
          f"load {os.getloadavg()[0]:.1f}; durability `process`\n\n{'ms':<10}{'p50':>8}{'p99':>8}")  # fmt: skip
    rows = {name: percentiles(times[WARM_UP:]) for name, times in took.items()}
    rows["more"] = [governed - bare for bare, governed in zip(rows["bare"], rows["governed"], strict=True)]
    for name, figures in rows.items():
        print(f"{name:<10}" + "".join(f"{figure:>8.1f}" for figure in figures))
    print(flush=True)


def percentiles(times: list[float]) -> list[float]:
    ordered = sorted(times)
    return [ordered[len(ordered) * part // 100] for part in (50, 99)]


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "release",
        help="directory of the `controlplane` binary (default: target/release)")  # fmt: skip
    parser.add_argument("-n", "--calls", type=int, default=500, help="calls of each kind (default: 500)")
    options = parser.parse_args()
    if options.calls < 1:
        parser.error("--calls must be at least 1")
    if not node("the MCP server"):
        return 2
    with tempfile.TemporaryDirectory(prefix="calls-") as root:
        check = Check(options.binaries.resolve(), Path(root).resolve())
        parts = [
            ("the control plane is running", check.start),
            ("the server and SDK are installed", check.install),
            ("the server's tools are attached", lambda: check.attach("everything", ["node", SERVER])),
            ("all calls returned a response", lambda: measure(check, options.calls)),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
