#!/usr/bin/env python3
"""Measures the latency that the control plane adds to a tool call.

One agent calls a reference server's `echo` tool directly, over stdio. Another calls it through `/mcp`, where the call
is planned, evaluated, recorded, and executed by a bridge that also uses stdio to reach its own server. A third does so
in a task, a fourth requests progress notifications, and a coding agent's hook decides on a file read. They alternate,
one call at a time. Installs the server and SDK in a temporary directory, and stops only the processes that it started.
"""

import argparse
import json
import os
import platform
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "shared" / "testing" / "check"))
sys.dont_write_bytecode = True

from harness import expect, node, run_parts  # noqa: E402
from tools import Agent, Check  # noqa: E402

SERVER = "node_modules/@modelcontextprotocol/server-everything/dist/index.js"
PROJECT = f"""tools:
  everything: {{ command: node {SERVER} }}
rules:
  - deny: everything/get-env
  - ask: everything/echo
    when: {{ message: confidential }}
  - allow: everything/echo
  - ask: everything/*
    only: writes
"""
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


def hook(check: Check) -> Callable[[int], float]:
    """Starts a coding session. Returns a function that times the hook's process for one call, in milliseconds."""
    check.command("hook", "install")
    hooks = check.command("hook", "settings", "claude-code")["hooks"]
    project = check.root / "project"
    project.mkdir()

    def send(name: str, **fields: object) -> float:
        event = {"hook_event_name": name, "session_id": "bench", "cwd": str(project), **fields}
        command = ["/bin/sh", "-c", hooks[name][0]["hooks"][0]["command"]]
        env = check.env | {"HOME": str(check.root), "XDG_STATE_HOME": str(check.root / "state")}
        began = time.perf_counter()
        done = subprocess.run(command, input=json.dumps(event), env=env, capture_output=True, text=True, check=False)
        took = (time.perf_counter() - began) * 1000
        expect(done.returncode == 0 and not done.stdout, "the hook denied the call", done.stdout + done.stderr)
        return took

    def read(number: int) -> float:
        call = {"tool_name": "Read", "tool_use_id": str(number), "tool_input": {"file_path": f"{project}/{number}"}}
        took = send("PreToolUse", **call)
        send("PostToolUse", **call, tool_response="a line")
        return took

    send("UserPromptSubmit", prompt="Read the files")
    return read


def open_task(check: Check) -> str:
    """Returns the token of a new task."""
    return str(check.command("task", "open", "Echo the messages", "--agent", "desktop-agent")["token"])


def start_project(check: Check) -> None:
    (check.root / "controlplane.yaml").write_text(PROJECT)
    check.start()


@contextmanager
def governed_paths(check: Check) -> Iterator[dict[str, Callable[[int], float]]]:
    """Yields a function for each kind of call, which makes one and returns its duration."""
    governed, coding = Agent(check), hook(check)
    own_env, check.env = check.env, check.env | {"CONTROL_PLANE_TOKEN": open_task(check)}
    in_task, check.env = Agent(check), own_env
    with closing(governed), closing(in_task):
        yield {
            "governed": partial(ms, governed, "everything__echo"),
            "in a task": partial(ms, in_task, "everything__echo"),
            "hook": coding,
        }


def measure(check: Check, calls: int) -> None:
    with (
        closing(Agent(check, "node", SERVER)) as direct,
        closing(Agent(check, wants_progress=True)) as following,
        governed_paths(check) as governed,
    ):
        paths: dict[str, Callable[[int], float]] = {"direct": partial(ms, direct, "echo"), **governed}
        paths["progress"] = partial(ms, following, "everything__echo")
        took: dict[str, list[float]] = {name: [] for name in paths}
        for number in range(WARM_UP + calls):
            for name, call in paths.items():
                took[name].append(call(number))
    print(f"\n{calls} calls of each kind, alternating, one at a time; {os.cpu_count()} cores ({platform.machine()}), "
          f"load {os.getloadavg()[0]:.1f}; durability `process`\n")  # fmt: skip
    print(f"{'':<10}{'p50, ms':>10}{'p99, ms':>10}{'p50 ratio':>10}")
    rows = {name: percentiles(times[WARM_UP:]) for name, times in took.items()}
    for name, (median, tail) in rows.items():
        print(f"{name:<10}{median:>10.1f}{tail:>10.1f}{median / rows['direct'][0]:>10.1f}")
    print(flush=True)


def percentiles(times: list[float]) -> list[float]:
    ordered = sorted(times)
    return [ordered[len(ordered) * part // 100] for part in (50, 99)]


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "quick",
        help="directory of the `controlplane` binary (default: target/quick)")  # fmt: skip
    parser.add_argument("-n", "--calls", type=int, default=500, help="calls of each kind (default: 500)")
    options = parser.parse_args()
    if options.calls < 1:
        parser.error("--calls must be at least 1")
    if not node("the MCP server"):
        return 2
    with tempfile.TemporaryDirectory(prefix="calls-") as root:
        check = Check(options.binaries.resolve(), Path(root).resolve())
        parts = [
            ("the server and SDK are installed", check.install),
            ("the control plane serves the project", lambda: start_project(check)),
            ("all calls returned a response", lambda: measure(check, options.calls)),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
