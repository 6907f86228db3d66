#!/usr/bin/env python3
"""Erases an execution on three brokers, with the real waiting times, and searches every file for its bytes.

The log is small and in use, one broker is down for the first 12 minutes, and both projectors are killed once.
A run takes about 25 minutes. Exit code 0: nothing remains; 1: the drill failed.
"""

import argparse
import json
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

import fleet as fleets
import skills
from chronicle import Chronicle
from harness import DEBUG_BUILD, Processes, expect, run_parts
from network import Address, Loopback

# No four of its bytes occur in other data, so LZ4 and S2 store the first copy in each block verbatim.
SECRET = "".join(map(chr, random.Random(1).sample(range(0x4E00, 0x9FA0), 12)))
OUTAGE_S = 12 * 60
HIDDEN_WITHIN_S = 60
DELETED_WITHIN_S = 3600
LOAD_INTERVAL_S = 3


class Drill:
    def __init__(self, fleet: fleets.Fleet) -> None:
        self.fleet = fleet
        self.others: set[str] = set()

    def route(self, _source: str, broker: str, /) -> Address:
        return self.fleet.brokers[broker]["client"]

    def start(self) -> None:
        fleet = self.fleet
        key = fleet.root / "checkpoints.pem"
        subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", key], check=True)
        fleet.settings["CONTROL_PLANE_CHECKPOINT_KEY_FILE"] = str(key)
        fleet.start_brokers(fleets.nats_server(None))
        fleet.start_services(self)
        fleet.write_context()
        skills.install(fleet)
        self.target = self.submit(SECRET)
        fleet.controlplane("--as", "operator", "schedule", "create", "leap", SECRET, "--cron", "0 0 29 2 *")
        fleet.controlplane("--as", "operator", "schedule", "disable", "leap")
        expect(not fleet.uncompleted({self.target}, 120), "the execution did not complete")
        places = {"brokers/n1", "brokers/n2", "brokers/n3", "storage/generations"}
        fleet.until(lambda: places <= {"/".join(it.parts[:2]) for it in self.copies()}, "every copy of the data")

    def hide(self) -> None:
        self.fleet.processes["n3"].down()
        targets = (self.target, "schedule:leap")
        request = ("--as", "admin", "erasure", "request", "drill", *targets, "--reason", "Drill", "--yes")
        self.fleet.until(lambda: self.fleet.controlplane(*request, check=False).returncode == 0, "new leaders")
        self.requested_at = time.monotonic()
        self.fleet.until(self.is_unreadable, "the execution to be unreadable", HIDDEN_WITHIN_S)
        passwords = ("--nats-passwords", str(self.fleet.root / "passwords"))
        report = self.fleet.controlplane("doctor", *passwords, check=False).stdout
        expect("server `n3` is not storing data" in report, f"doctor missed the broker: {report}")

    def crash(self) -> None:
        self.work_until(lambda: self.elapsed() > OUTAGE_S / 4)
        for projector in self.fleet.of_role("projector"):
            projector.down()
            projector.up()

    def wait_for_broker(self) -> None:
        self.work_until(lambda: self.elapsed() > OUTAGE_S)
        self.work_until(lambda: "`n3` is down" in self.request().get("delay", ""))
        self.fleet.processes["n3"].up()

    def delete(self) -> None:
        self.work_until(lambda: "receipt" in self.request())
        copies = self.copies()
        expect(not copies, f"the data remains in {copies}")
        expect(self.is_unreadable(), "the execution is readable again")
        expect(not self.fleet.uncompleted(self.others, 120), "other executions did not complete")
        self.fleet.controlplane("replay", "--all")

    def work_until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            expect(self.elapsed() < DELETED_WITHIN_S, "the deletion is overdue")
            self.others.add(self.submit(f"Order {len(self.others)}"))
            time.sleep(LOAD_INTERVAL_S)

    def submit(self, text: str) -> str:
        draft = json.dumps({"steps": [{"id": "say", "uses": "core.echo/echo", "with": {"message": text}}]})
        output = self.fleet.controlplane("--as", "submitter-1", "--json", "intent", "submit", text, "--draft", draft)
        return str(json.loads(output.stdout)["executionId"])

    def request(self) -> Any:
        return json.loads(self.fleet.controlplane("--as", "admin", "--json", "erasure", "show", "drill").stdout)

    def is_unreadable(self) -> bool:
        result = self.fleet.controlplane("--as", "admin", "--json", "execution", "get", self.target, check=False)
        return "ERASED" in result.stdout + result.stderr

    def elapsed(self) -> float:
        return time.monotonic() - self.requested_at

    def copies(self) -> list[Path]:
        found = []
        for path in self.fleet.root.rglob("*"):
            with suppress(FileNotFoundError, IsADirectoryError):
                if SECRET.encode() in path.read_bytes():
                    found.append(path.relative_to(self.fleet.root))
        return found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD, help="default: target/debug")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="run in this empty directory, and keep it")
    parser.set_defaults(servers=3, streams=1, durability="process", ack_wait_ms=30_000, log="info")
    options = parser.parse_args()
    with (
        tempfile.TemporaryDirectory(prefix="deletion-") as root,
        closing(Loopback([*fleets.HOSTS, "n1", "n2", "n3"])) as network,
        closing(fleets.Fleet(options, network, Path(options.keep or root).resolve(), Chronicle())) as fleet,
    ):
        drill = Drill(fleet)
        parts = [
            ("all brokers and the storage had the data", drill.start),
            ("a request made it unreadable while a broker was down", drill.hide),
            ("both projectors were killed", drill.crash),
            ("the request named the missing broker", drill.wait_for_broker),
            ("no file had the data, other work completed, and the log replayed", drill.delete),
        ]
        return 0 if run_parts(parts, Processes()) else 1


if __name__ == "__main__":
    sys.exit(main())
