#!/usr/bin/env python3
"""Grows a log of one-step executions. At each size, measures the broker's disk, a search, and two erasures.

The first erasure is of an archived execution on an idle installation. The second is of a new one, while another
workspace makes calls. Requires Linux.
"""

import argparse
import http.client
import json
import os
import statistics
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from retention import ROOT, cli, store_bytes

CLIENTS = 16
BASELINE_S = 45
PROBE_INTERVAL_S = 0.02
# Less than 2% of a core.
IDLE_CPU_S, IDLE_PERIOD_S = 0.3, 15


class Benchmark:
    def __init__(self, binary: Path, data: Path, up: "subprocess.Popen[str]") -> None:
        self.cli = partial(cli, binary, data)
        self.data = data
        self.up = up
        self.wait_for('"topic":"up"')
        context = json.loads((data / "context.json").read_text())
        self.address = urlsplit(context["url"]).netloc
        self.cli("workspace", "create", "other")
        other = json.loads(self.cli("-w", "other", "user", "add", "probe", "--role", "submitter"))
        self.tokens = {"demo": context["identities"]["submitter"]["token"], "other": other["token"]}
        self.executions: dict[int, str] = {}

    def measure(self, size: int, live_age_s: int) -> None:
        report = partial(print, f"{size}:", flush=True)
        old = len(self.executions)
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(self.fill, [range(old + it, size, CLIENTS) for it in range(CLIENTS)]))
        time.sleep(live_age_s)
        self.wait_until_idle()
        stored = sum(it.st_size for it in self.segments().values())
        report(f"the broker has {store_bytes(self.data) / 1e6:.0f} MB, and the segments {stored / 1e6:.0f} MB")
        for name, number in (("first", old), ("next", size - 1)):
            started = time.monotonic()
            found = self.cli("erasure", "search", customer(number))
            assert self.executions[number] in found, found
            report(f"the {name} search took {time.monotonic() - started:.1f} s")
        report("archived execution:", self.erase(self.executions[old]))
        with closing(http.client.HTTPConnection(self.address)) as connection:
            newest = self.submit(connection, "demo", "Hello")
        with ThreadPoolExecutor(1) as pool:
            is_over = threading.Event()
            threading.Timer(BASELINE_S, is_over.set).start()
            usual = self.probe(is_over)
            is_over.clear()
            during = pool.submit(self.probe, is_over)
            try:
                report("newest execution, including the other workspace's calls:", self.erase(newest))
            finally:
                is_over.set()
        report(f"their p99 was {usual * 1000:.1f} ms before, and {during.result() * 1000:.1f} ms during it")

    def erase(self, execution: str) -> str:
        before = self.segments()
        cpu = self.cpu_seconds()
        started = time.monotonic()
        self.cli("erasure", "request", f"request-{execution}", execution, "--reason", "Benchmark", "--yes")
        self.wait_for("deletion finished")
        rewritten = sum(path.stat().st_mtime_ns != it.st_mtime_ns for path, it in before.items())
        return (
            f"deleted in {time.monotonic() - started:.0f} s, with {self.cpu_seconds() - cpu:.2f} s of CPU, "
            f"rewriting {rewritten} of {len(before)} segments"
        )

    def fill(self, numbers: range) -> None:
        with closing(http.client.HTTPConnection(self.address)) as connection:
            for number in numbers:
                self.executions[number] = self.submit(connection, "demo", customer(number))

    def probe(self, is_over: threading.Event) -> float:
        """Returns the 99th percentile of the latency."""
        latencies = []
        with closing(http.client.HTTPConnection(self.address)) as connection:
            while not is_over.wait(PROBE_INTERVAL_S):
                started = time.monotonic()
                self.submit(connection, "other", "Hello")
                latencies.append(time.monotonic() - started)
        return statistics.quantiles(latencies, n=100)[-1]

    def submit(self, connection: http.client.HTTPConnection, workspace: str, message: str) -> str:
        step = {"id": "say", "uses": "core.echo/echo", "with": {"message": message}}
        body = {"workspaceId": workspace, "text": "Note", "draft": {"steps": [step]}, "waitMs": 15_000}
        headers = {"Authorization": f"Bearer {self.tokens[workspace]}", "Content-Type": "application/json"}
        while True:
            connection.request("POST", "/v1/intents", json.dumps(body).encode(), headers)
            response = connection.getresponse()
            content = json.loads(response.read())
            if response.status != http.HTTPStatus.TOO_MANY_REQUESTS:
                assert "executionId" in content, content
                return str(content["executionId"])
            time.sleep(PROBE_INTERVAL_S)

    def segments(self) -> dict[Path, os.stat_result]:
        return {it: it.stat() for it in self.data.glob("storage/generations/*/log/*/0*")}

    def cpu_seconds(self) -> float:
        """Returns the CPU time of `up`, the broker and the services."""
        processes = [str(self.up.pid)]
        for children in Path(f"/proc/{self.up.pid}/task").glob("*/children"):
            processes += children.read_text().split()
        fields = [Path(f"/proc/{it}/stat").read_text().rpartition(")")[2].split() for it in processes]
        return sum(int(it[11]) + int(it[12]) for it in fields) / os.sysconf("SC_CLK_TCK")

    def wait_until_idle(self) -> None:
        while True:
            before = self.cpu_seconds()
            time.sleep(IDLE_PERIOD_S)
            if self.cpu_seconds() - before < IDLE_CPU_S:
                return

    def wait_for(self, text: str) -> None:
        if not any(text in line for line in self.up.stdout or ()):
            raise SystemExit("the control plane has stopped")


def customer(number: int) -> str:
    return f"customer-{number}@example.com"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "quick")
    parser.add_argument("--executions", type=int, nargs="+", default=[20_000, 200_000])
    parser.add_argument("--live-age", type=int, default=600, help="seconds; less requires the feature `failpoints`")
    arguments = parser.parse_args()
    binary = arguments.binaries / "controlplane"
    env = os.environ | {"CONTROL_PLANE_LIVE_AGE": f"{arguments.live_age}s"}
    with tempfile.TemporaryDirectory(prefix="erasure-") as root:
        data = Path(root) / "data"
        command = [str(binary), "up", "--json", "--listen", "0", "--data", str(data)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=env) as up:
            try:
                benchmark = Benchmark(binary, data, up)
                for size in arguments.executions:
                    benchmark.measure(size, arguments.live_age)
            finally:
                up.terminate()
                up.communicate()


if __name__ == "__main__":
    main()
