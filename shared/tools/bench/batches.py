#!/usr/bin/env python3
"""Measures how the cost of a batch grows with its size. Requires Linux.

Each size runs the payout example on a new control plane, under one budget and one vote. CPU time and peak memory
cover the services and the broker, but not the worker or the CLI.
"""

import argparse
import json
import os
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "shared" / "testing" / "check"))
sys.dont_write_bytecode = True

from example_processes import Examples, draft  # noqa: E402
from harness import expect, run_parts  # noqa: E402

BUDGET = """@id("payout-budget")
forbid (principal, action, resource == SkillAction::"acme.ops/pay")
unless { context has limits.payouts.amount && context.limits.payouts.amount.minor <= 100000000 };
"""


def usage(parent: int) -> tuple[float, float]:
    """Returns the CPU seconds and the sum of the peak MiB of a process's children, except for Python."""
    seconds = memory = 0.0
    for children in Path(f"/proc/{parent}/task").glob("*/children"):
        for child in children.read_text().split():
            name, _, fields = Path(f"/proc/{child}/stat").read_text().rpartition(")")
            if "python" not in name:
                seconds += sum(map(int, fields.split()[11:13])) / os.sysconf("SC_CLK_TCK")
                memory += int(Path(f"/proc/{child}/status").read_text().split("VmHWM:")[1].split()[0]) / 1024
    return seconds, memory


class Benchmark(Examples):
    items, cpu_s = 0, 0.0

    def set_budget(self) -> None:
        self.run(["controlplane", "policy", "get", "--write", "policy"])
        settings = self.root / "policy" / "bundle.json"
        limits = {"payouts": {"of": ["acme.ops/pay"], "per": "month"}}
        settings.write_text(json.dumps(json.loads(settings.read_text()) | {"limits": limits}))
        (self.root / "policy" / "budget.cedar").write_text(BUDGET)
        self.run(["controlplane", "policy", "activate", "policy"])

    def measure(self) -> None:
        (cpu_before, idle), began = usage(self.dev.pid), time.monotonic()
        execution = self.submit(draft("payouts").replace("limit: 1000", f"limit: {self.items}"))
        self.await_approval(execution)
        self.cli("execution", "approve", execution, "pay", "--yes")
        effects = self.finish(execution, "completed")
        (cpu_after, peak), elapsed = usage(self.dev.pid), time.monotonic() - began
        expect(len(effects) == len(set(effects)) == self.items, "not every account was paid once")
        self.cpu_s = cpu_after - cpu_before
        print(f"{self.items} items: {elapsed:.1f} s, {self.cpu_s:.1f} s of CPU, {peak - idle:.0f} MiB more memory")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "quick")
    parser.add_argument("--items", type=int, nargs=2, default=[1000, 10_000])
    arguments, cpu_s = parser.parse_args(), []
    for items in arguments.items:
        with tempfile.TemporaryDirectory(prefix="batches-") as root:
            it = Benchmark(arguments.binaries.resolve(), Path(root).resolve())
            it.items = items
            if not run_parts([(part.__name__, part) for part in (it.start, it.set_budget, it.measure)], it.processes):
                return 1
            cpu_s.append(it.cpu_s)
    print(f"CPU ratio: {cpu_s[1] / cpu_s[0]:.1f}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
