#!/usr/bin/env python3
"""Simulates broker power failures under load, and counts what is lost.

Each broker has its own file system. A power cut kills the broker and discards everything that has not reached the disk.
Every acknowledged intent must still be in the log, as must the start of every call that a worker received. Every
execution must then complete, and the log must replay. Requires root for the mounts.

Exit code 0: nothing was lost; 1: something was lost; 2: the test could not run.
"""

import argparse
import json
import signal
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

import fleet as fleets
import history
import skills
from chronicle import Chronicle
from client import Client
from disk import CachedDisk
from network import HERE, Address, Impossible, Loopback

DISK_MIB = 512
# Enough callers for appends to be committed in groups.
CALLERS = 32
# The number of calls that workers receive before each cut.
CALLS = 400
END_WITHIN_S = 120
STEPS = [{"id": "note", "uses": "chaos.work/note", "forEach": [1, 2, 3, 4, 5], "maxParallel": 1, "with": {"ms": 0}}]


class Run:
    def __init__(self, options: argparse.Namespace, stack: ExitStack) -> None:
        self.root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="control-plane-power-"))).resolve()
        brokers = [f"n{number}" for number in range(1, options.servers + 1)]
        self.fleet = fleet = fleets.Fleet(options, Loopback([*fleets.PLACES, *brokers]), self.root, Chronicle())
        self.disks = {
            name: stack.enter_context(closing(CachedDisk(self.root / "brokers" / name, DISK_MIB))) for name in brokers
        }
        stack.callback(fleet.close)
        self.acknowledged: set[str] = set()
        fleet.start_brokers(fleets.nats_server(options.nats_server))
        fleet.start_services(self)
        fleet.write_context()
        skills.install(fleet)
        fleet.start_workers()
        # In a real power cut, the installation would have reached the disk long before.
        for disk in self.disks.values():
            disk.sync()

    def route(self, _source: str, broker: str) -> Address:
        return self.fleet.brokers[broker]["client"]

    def calls(self) -> list[tuple[str, str | None, int]]:
        """Returns the execution, step and attempt of each call that a worker received."""
        # A line without a newline is still being written.
        lines = [line for file in (self.root / "ledger").iterdir() for line in file.read_text().split("\n")[:-1]]
        return [(it["execution"], it["step"], it["attempt"]) for it in map(json.loads, lines) if "dispatched" in it]

    @contextmanager
    def staging(self) -> Iterator[None]:
        """Makes a single broker stage its batches in memory, as under `controlplane up`, then discards that memory."""
        if not self.fleet.options.staging_in_memory:
            yield
            return
        folder = self.disks["n1"].path / "jetstream/CONTROL_PLANE/streams/CONTROL_PLANE_00/batches"
        with tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
            self.fleet.until(partial(link, folder, memory), "a pause between two batches")
            yield

    @contextmanager
    def load(self) -> Iterator[None]:
        client, over = Client(self.fleet), threading.Event()
        body = {"workspaceId": fleets.WORKSPACE, "text": "Take five notes", "draft": {"steps": STEPS}}

        def submit(number: int) -> None:
            while not over.wait(0.2):
                answer = client.command(fleets.SUBMITTERS[number % len(fleets.SUBMITTERS)], "intents", body, number)
                if answer.is_done:
                    self.acknowledged.add(answer.body["executionId"])

        callers = [threading.Thread(target=submit, args=[number]) for number in range(CALLERS)]
        for caller in callers:
            caller.start()
        try:
            yield
        finally:
            over.set()
            for caller in callers:
                caller.join()

    def cut(self, only_leader: bool) -> bool:
        """Cuts the power once and restarts everything. Returns False if anything was lost or is stuck."""
        fleet = self.fleet
        enough = len(self.calls()) + CALLS
        # Services stay down until the log has been read, because they would rewrite some of the lost events.
        services = fleet.of_role(*fleets.SERVICES)
        with self.staging(), self.load():
            fleet.until(lambda: len(self.calls()) >= enough, "worker calls")
            brokers = [fleet.processes[fleet.leader()]] if only_leader else fleet.of_role("broker")
            for process in brokers + services:
                process.send(signal.SIGSTOP)
            for process in brokers + services:
                process.down()
        for broker in brokers:
            self.disks[broker.name].lose_power()
        for broker in brokers:
            broker.up()
        for name in fleet.broker_names:
            fleet.until(partial(fleet.is_healthy, name), f"{name} to be ready")
        if not self.is_all_kept():
            return False
        for service in services:
            service.up()
            fleet.until(partial(fleet.is_ready, service), f"{service.name} to be ready")
        stuck = fleet.uncompleted(self.acknowledged, END_WITHIN_S)
        calls = self.calls()
        doubled = len(calls) - len(set(calls))
        print(f"  afterwards: {len(stuck)} executions not completed, {doubled} attempts called twice", flush=True)
        return not stuck and not doubled

    def is_all_kept(self) -> bool:
        export = self.root / "log.jsonl"
        export.unlink(missing_ok=True)
        skills.patiently(self.fleet, "events", "export", "--output", str(export))
        executions, _ = history.read(export)
        starts = {
            (event.execution, event.step, event.payload["attempt"])
            for events in executions.values()
            for event in events
            if event.name == "execution.step.started"
        }
        calls = set(self.calls())
        lost, unrecorded = self.acknowledged - executions.keys(), calls - starts
        print(
            f"lost: {len(lost)} of {len(self.acknowledged)} acknowledged intents, "
            f"and the starts of {len(unrecorded)} of {len(calls)} calls",
            flush=True,
        )
        return not lost and not unrecorded


def link(folder: Path, target: str) -> bool:
    try:
        if folder.exists():
            folder.rmdir()
        folder.symlink_to(target)
    except OSError:
        return False
    return True


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--servers", type=int, choices=(1, 3), default=1)
    add("--durability", choices=("process", "disk"), default="disk")
    add("--only-leader", action="store_true", help="cut only the broker that leads the log")
    add("--staging-in-memory", action="store_true", help="stage batches in memory, as `controlplane up` does")
    add("--cuts", type=int, default=3, metavar="N", help="default: 3")
    add("--binaries", type=Path, metavar="DIR", default=HERE.parents[2] / "target" / "debug",
        help="directory of the service binaries (default: target/debug)")  # fmt: skip
    add("--nats-server", type=Path, metavar="FILE", help="default: the one from deploy/get-nats-server")
    parser.set_defaults(streams=1, ack_wait_ms=15_000, log="info")
    return parser.parse_args()


def main() -> int:
    options = arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with ExitStack() as stack:
            run = Run(options, stack)
            if not all(run.cut(options.only_leader) for _ in range(options.cuts)):
                return 1
            replay = run.fleet.controlplane("replay", "--all", check=False)
            print(replay.stdout + replay.stderr, end="")
            return int(replay.returncode != 0)
    except Impossible as reason:
        print(f"cannot: {reason}", file=sys.stderr)
        return 2


if __name__ == "__main__":
    sys.exit(main())
