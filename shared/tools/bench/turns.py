#!/usr/bin/env python3
"""Measures how quickly a plan of fast steps is cancelled, with and without the hints on `cp.turn`.

To run without them, the broker denies that subject.
"""

import contextlib
import json
import os
import statistics
import sys
import tempfile
import time
import urllib.error
import urllib.request
from functools import partial
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "shared" / "testing" / it) for it in ("check", "chaos")]
sys.dont_write_bytecode = True

from harness import run_parts  # noqa: E402
from network import free_port  # noqa: E402
from tools import WITHIN_S, Check, options  # noqa: E402

SAMPLES = 9
STEPS = 240


class Turns(Check):
    def deploy(self, *, has_turns: bool) -> None:
        address = f"127.0.0.1:{free_port()}"
        config = self.run("controlplane", "broker-config", "--passwords", "passwords", "--store", "store",
                          "--listen", address, "--durability", "process")  # fmt: skip
        (self.root / "nats.conf").write_text(config if has_turns else config.replace('"cp.turn.>"', '"cp.unused"'))
        server = os.environ.get("CONTROL_PLANE_NATS_SERVER") or self.run(str(ROOT / "deploy/get-nats-server")).strip()
        up = ["controlplane", "up", "--listen", "127.0.0.1:0", "--nats-url", address, "--nats-passwords", "passwords"]
        for command, ready in (([server, "-c", "nats.conf"], "Server is ready"), (up, "Ctrl-C")):
            log = self.root / f"{Path(command[0]).name}.log"
            self.processes.until(self.processes.start(command, log, cwd=self.root, env=self.env), log, ready)
        self.context = json.loads((self.root / ".control-plane/context.json").read_text())

    def api(self, operation: str, body: dict[str, Any]) -> Any:
        token = self.context["identities"]["submitter"]["token"]
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"{self.context['url']}/v1/{operation}", json.dumps(body).encode(), headers)
        with urllib.request.urlopen(request, timeout=WITHIN_S) as response:
            return json.load(response)

    def cancel_plan(self) -> tuple[float, int]:
        """Returns the seconds until the response, and the number of steps that completed meanwhile."""
        echo = {"uses": "core.echo/echo", "with": {"message": "hello"}}
        steps = [echo | {"id": f"s{it}", "needs": [f"s{it - 1}"] if it else []} for it in range(STEPS)]
        submitted = self.api("intent.submit", {"workspaceId": "demo", "text": "Echo", "draft": {"steps": steps}})
        execution = {"executionId": submitted["executionId"]}

        def completed() -> int:
            found = self.api("execution.get", execution)["execution"].get("steps", [])
            return sum(it["status"] == "completed" for it in found)

        while (before := completed()) == 0:
            time.sleep(0.01)
        started = time.monotonic()
        # The plan may end first.
        with contextlib.suppress(urllib.error.HTTPError):
            self.api("execution.cancel", execution | {"cancelledBy": "submitter"})
        return time.monotonic() - started, completed() - before

    def measure(self, *, has_turns: bool) -> None:
        self.deploy(has_turns=has_turns)
        seconds, steps = zip(*(self.cancel_plan() for _ in range(SAMPLES)), strict=True)
        print(
            f"{'with' if has_turns else 'without'} turns: median {statistics.median(seconds):.2f} s; further steps:"
            f" median {statistics.median(steps)}, maximum {max(steps)}"
        )


def main() -> int:
    binaries = options(__doc__).parse_args().binaries.resolve()
    for has_turns in (True, False):
        with tempfile.TemporaryDirectory(prefix="turns-") as root:
            check = Turns(binaries, Path(root).resolve())
            if not run_parts([("measured", partial(check.measure, has_turns=has_turns))], check.processes):
                return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
