#!/usr/bin/env python3
"""Disrupts the storage, destroys a control plane under load, and restores it from a real S3-compatible server.

The worker's ledger must show no repeated or unauthorized effect. The worker deduplicates the action `note` by its
idempotency key, so only a second key is a second effect. Every call of the action `ship` is an effect.

Requires a build with the feature `failpoints`. Exit code 0: the drill passed; 1: it failed.
"""

import argparse
import json
import secrets
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

import history
import skills
from client import Answer
from fleet import WORKSPACE
from harness import DEBUG_BUILD, ROOT, Processes, expect, run_parts
from machine import TIMEOUT_S, Machine
from seaweed import BUCKET, Seaweed
from storage_proxy import StorageProxy

WINDOW_EVENTS = 32
LIVE_AGE_S = 10
# Enough orders to fill an archive window.
BATCH_ORDERS = 6
LOAD_INTERVAL_S = 0.15
FINISHED = ("completed", "failed", "cancelled")


@dataclass
class Order:
    """A client's request for one effect. Its name is the client's idempotency key."""

    name: str
    user: str = "client"
    action: str = "ship"
    inputs: dict[str, Any] = field(default_factory=dict)
    execution: str = ""


class Drill:
    def __init__(self, machine: Machine, server: Seaweed) -> None:
        self.machine = machine
        self.server = server
        self.proxy = StorageProxy(server.port)
        self.location = f"s3://{BUCKET}/drill?endpoint=http://127.0.0.1:{self.proxy.server_port}"
        self.secret_options = ("--storage-key", "storage.key", "--storage-credentials", "storage.env")
        self.tokens: dict[str, str] = {}
        self.orders: list[Order] = []
        self.large = Order("large", inputs={"how": ["big"]})
        self.erased = Order("erased", inputs={"how": ["big"]})
        self.in_flight = Order("in-flight", inputs={"how": ["never"]})
        self.forbidden = {user: Order(user, user) for user in ("cancelled", "revoked", "held")}

    def install(self) -> None:
        machine = self.machine
        (machine.root / "storage.key").write_text(secrets.token_hex(32))
        credentials = f"AWS_ACCESS_KEY_ID={self.server.key_id}\nAWS_SECRET_ACCESS_KEY={self.server.secret}\n"
        (machine.root / "storage.env").write_text(credentials)
        machine.start()
        # No option sets the size of a window. It can change here, because nothing has been archived yet.
        archive = machine.jetstream("STREAM.INFO.CONTROL_PLANE_ARCHIVE")["config"]
        archive["metadata"]["control-plane.archive-window"] = str(WINDOW_EVENTS)
        machine.jetstream("STREAM.UPDATE.CONTROL_PLANE_ARCHIVE", archive)
        machine.stop()
        self.server.create_bucket()
        machine.env |= {"CONTROL_PLANE_LIVE_AGE": f"{LIVE_AGE_S}s", "CONTROL_PLANE_LIVE_EVENTS": "1"}
        machine.start("--storage", self.location, *self.secret_options)
        manifest = skills.manifest("chaos.work", "chaos-work")
        manifest["publisher"]["id"] = "development"
        actions = manifest["metadata"]["actions"]
        actions["ship"] = actions["note"] | {"remembersKeys": False}
        (machine.root / "skill.json").write_text(json.dumps(manifest))
        machine.run("skill", "sign", "skill.json", "--out", "signed.json")
        machine.run("skill", "install", "signed.json")
        for user in ("client", *self.forbidden):
            self.tokens[user] = json.loads(machine.run("user", "add", user, "--role", "submitter", "--json"))["token"]

    def archive(self) -> None:
        self.complete([self.large, self.erased])
        last = self.stream()["last_seq"]
        self.complete_batch()
        until(lambda: self.stream()["first_seq"] > last, "the first events to be purged")
        self.check_large_result()

    def erase(self) -> None:
        before = self.server.versions("drill/generations/")
        self.machine.run("erasure", "request", "drill", self.erased.execution, "--reason", "due", "--yes")
        until(lambda: self.read(self.erased).code == "ERASED", "the order to be unreadable")
        self.complete_batch()
        until(lambda: "deletion finished" in (self.machine.root / "up.log").read_text(), "the deletion")
        after = self.server.versions("drill/generations/")
        objects = [{key for key, _ in versions if "/objects/" in key} for versions in (before, after)]
        expect(len(objects[0]) == 2 * len(objects[1]) > 0, f"one of two large results must remain: {objects}")
        # Both orders are in the first window.
        first = [it for it in after if it[0].endswith("/CONTROL_PLANE_00/0000000000")]
        expect(len(first) == 1 and first[0] not in before, f"the segment has an earlier version: {first}")
        for key, version in before & after:
            is_deleted = "/recent/" in key and self.server.request("GET", f"{BUCKET}/{key}")[0] != 200
            expect(not is_deleted, f"version {version} of the deleted file {key} remains")
        self.check_erasure()

    def slow_storage(self) -> None:
        self.proxy.fault = "slow"
        with self.load(interval_s=1):
            until(lambda: self.lag() >= 1, "the lag to rise")
            points = self.points()
            until(lambda: self.points() > points, "a backup to the slow storage")
        self.check_work_continues()
        self.complete(self.orders)

    def full_storage(self) -> None:
        self.proxy.fault = "full"
        self.stored_max = self.stream()["last_seq"]
        waiting = Order("waiting")
        self.submit_until_accepted(waiting)
        until(lambda: "--accept-risk" in json.dumps(self.read(waiting).body), "an order to wait for its backup")
        expect(not self.calls(waiting), "an order was shipped without a backup")
        self.machine.run("backup", "--accept-risk", "1h", "--reason", "the storage is full")
        self.complete([waiting])
        self.check_work_continues()
        until(lambda: self.machine.metric("archive_failing") == 1, "archiving to fail")
        until(lambda: self.lag() >= LIVE_AGE_S, "the lag to rise")
        self.await_warning("the storage is full")

    def unavailable_storage(self) -> None:
        self.proxy.fault = "unavailable"
        lag = self.lag()
        self.check_work_continues()
        until(lambda: self.lag() > lag + LIVE_AGE_S, "the lag to rise further")
        expect(self.stream()["first_seq"] <= self.stored_max + 1, "events were purged before they were stored")

    def catch_up(self) -> None:
        self.proxy.fault = None
        until(lambda: self.lag() == 0, "the backup to catch up")
        until(lambda: self.stream()["first_seq"] > self.stored_max + 1, "purging to resume")
        self.machine.run("backup", "--require")

    def forbid(self) -> None:
        machine = self.machine
        for user, order in self.forbidden.items():
            machine.run("hold", "place", "--actor", user, "--reason", "drill")
            self.submit_until_accepted(order)
        self.cancel(self.forbidden["cancelled"])
        machine.run("user", "revoke", "revoked")
        # From here on, only the cancellation and the revocation stop these two.
        for user in ("cancelled", "revoked"):
            machine.run("hold", "lift", "--actor", user, "--yes")

    def destroy(self) -> None:
        self.submit_until_accepted(self.in_flight)
        until(lambda: self.calls(self.in_flight), "a call that gets no reply")
        with self.load(LOAD_INTERVAL_S):
            # The next recovery point may have been started earlier, but the one after it has everything so far.
            points = self.points()
            until(lambda: self.points() >= points + 2, "two recovery points")
            unsaved = [self.new_order(), self.new_order()]
            self.complete(unsaved)
            self.destroyed_at = time.time()
            self.machine.destroy()

    def restore(self) -> None:
        calls = len(self.machine.calls())
        output = self.machine.run("restore", self.location, "--data", ".control-plane", *self.secret_options, "--json")
        recovered_until = history.instant(json.loads(output.splitlines()[-1])["recoveredUntil"])
        self.machine.start()
        self.lost = [it for it in self.orders if not it.execution or self.read(it).status == 404]
        acknowledged = sum(bool(it.execution) for it in self.lost)
        report(f"lost {self.destroyed_at - recovered_until:.1f} s of events, with {acknowledged} acknowledged orders")
        early = [it.name for it in self.lost if any(call["at"] < recovered_until for call in self.calls(it))]
        expect(not early, f"orders from before the recovery point were lost: {early}")
        for order in self.lost:
            expect(order.action != "ship" or not self.calls(order), f"{order.name} was sent without its backup")
        for order in (*self.orders, self.large, self.in_flight, self.forbidden["cancelled"], self.forbidden["held"]):
            self.submit_until_accepted(order)
        probe = self.new_order()
        self.submit_until_accepted(probe)
        until(lambda: "core.restore" in json.dumps(self.read(probe).body), "a new order to be held")
        expect(len(self.machine.calls()) == calls, "the worker was called before the review")

    def review(self) -> None:
        self.machine.run("hold", "lift", "--restore", "--yes")
        for order in (*self.orders, self.in_flight):
            status = self.final_status(order)
            if status == "completed":
                expect(self.calls(order), f"{order.name} completed without an effect")
            else:
                details = json.dumps(self.read(order).body)
                expect(order.action == "ship" and "unknown" in details.lower(), f"{order.name} is {status}", details)
        self.complete_batch()

    def verify(self) -> None:
        expect(self.submit(self.forbidden["revoked"]).status == 401, "the revoked token is accepted")
        self.check_erasure()
        self.check_large_result()
        self.machine.run("replay", "--all")
        for order in self.forbidden.values():
            expect(not self.calls(order), f"the {order.name} order had an effect")
        held = self.forbidden["held"]
        self.machine.run("hold", "lift", "--actor", held.user, "--yes")
        self.final_status(held)
        owners: dict[str, str] = {}
        for order in (*self.orders, self.large, self.erased, self.in_flight, held):
            keys = [call["key"] for call in self.calls(order)]
            effects = len(keys) if order.action == "ship" else len(set(keys))
            expect(effects <= 1, f"{order.name} had {effects} effects")
            for key in keys:
                expect(owners.setdefault(key, order.name) == order.name, f"{order.name} has the key of {owners[key]}")
        report(f"{len(owners)} effects in {len(self.machine.calls())} calls")

    def check_work_continues(self) -> None:
        began = time.monotonic()
        self.complete_batch()
        report(f"{BATCH_ORDERS} new orders took {time.monotonic() - began:.1f} s")
        self.submit_until_accepted(self.orders[-1])
        # The response to an archived duplicate may need the storage, but it must never start an execution.
        response = self.submit(self.large)
        is_postponed = self.proxy.fault != "full" and response.may_do_better
        expect(response.is_done or is_postponed, f"an archived duplicate returned {response.code}")
        report(f"an archived duplicate returned HTTP {response.status}")
        expect(len(self.calls(self.large)) == 1, "an archived order ran again")

    def check_erasure(self) -> None:
        for response in (self.read(self.erased), self.submit(self.erased)):
            expect(response.code == "ERASED", f"the erased order returned HTTP {response.status}")

    def check_large_result(self) -> None:
        output = self.machine.run("--as", "admin", "--json", "execution", "get", self.large.execution, "--payloads")
        expect("x" * 400_000 in output, "the large result is missing", output[:3000])

    def await_warning(self, text: str) -> None:
        log = self.machine.data / "logs" / "projector.log"
        until(lambda: text in log.read_text(), f"the warning `{text}`")
        expect(self.server.secret not in log.read_text(), "the projector logged the storage's secret")

    @contextmanager
    def load(self, interval_s: float) -> Iterator[None]:
        is_over = threading.Event()

        def submit_orders() -> None:
            while not is_over.wait(interval_s):
                self.submit(self.new_order())

        client = threading.Thread(target=submit_orders)
        client.start()
        try:
            yield
        finally:
            is_over.set()
            client.join()

    def new_order(self) -> Order:
        action = "ship" if len(self.orders) % 2 else "note"
        order = Order(f"{action}-{secrets.token_hex(6)}", action=action, inputs={"ms": 300})
        self.orders.append(order)
        return order

    def submit(self, order: Order) -> Answer:
        step = {"id": "effect", "uses": f"chaos.work/{order.action}", "with": {"order": order.name, **order.inputs}}
        body = {"workspaceId": WORKSPACE, "text": "Process an order", "draft": {"steps": [step]}}
        response = self.machine.request(self.tokens[order.user], "intents", body, f"order-{order.name}")
        if response.is_done:
            expect(order.execution in ("", response.body["executionId"]), f"{order.name} has a second execution")
            order.execution = response.body["executionId"]
        return response

    def submit_until_accepted(self, order: Order) -> None:
        def is_accepted() -> bool:
            response = self.submit(order)
            expect(response.is_done or response.may_do_better, f"{order.name} was rejected: {response.body}")
            return response.is_done

        until(is_accepted, f"{order.name} to be accepted")

    def complete_batch(self) -> None:
        self.complete([self.new_order() for _ in range(BATCH_ORDERS)])

    def complete(self, orders: list[Order]) -> None:
        for order in orders:
            self.submit_until_accepted(order)
        for order in orders:
            expect(self.final_status(order) == "completed", f"{order.name} failed", str(self.read(order).body)[:3000])

    def cancel(self, order: Order) -> None:
        self.machine.run("--as", "admin", "execution", "cancel", order.execution)

    def final_status(self, order: Order) -> str:
        until(lambda: self.read(order).body.get("execution", {}).get("status") in FINISHED, f"{order.name} to finish")
        return str(self.read(order).body["execution"]["status"])

    def read(self, order: Order) -> Answer:
        return self.machine.request(self.machine.identities["admin"]["token"], f"executions/{order.execution}")

    def calls(self, order: Order) -> list[dict[str, Any]]:
        return [call for call in self.machine.calls() if call["inputs"]["order"] == order.name]

    def stream(self) -> Any:
        return self.machine.jetstream("STREAM.INFO.CONTROL_PLANE_00")["state"]

    def points(self) -> int:
        return sum("/points/" in path for path in self.proxy.written)

    def lag(self) -> float:
        return self.machine.metric("backup_lag_seconds")


def until(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        expect(time.monotonic() < deadline, f"waited {TIMEOUT_S} s for {what}")
        time.sleep(0.2)


def report(text: str) -> None:
    print(f"           {text}", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD, help="default: target/debug")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="run in this new directory, and keep it")
    options = parser.parse_args()
    program = subprocess.run([ROOT / "deploy" / "get-seaweedfs"], stdout=subprocess.PIPE, text=True, check=True).stdout
    with ExitStack() as stack:
        root = Path(options.keep or stack.enter_context(tempfile.TemporaryDirectory(prefix="recovery-"))).resolve()
        server = Seaweed(program.strip(), root / "seaweed")
        stack.callback(server.stop)
        processes = Processes()
        drill = Drill(Machine(options.binaries.resolve(), root, processes), server)
        parts = [
            ("the storage moved to an encrypted, versioned bucket", drill.install),
            ("events and large results were purged from the broker", drill.archive),
            ("an erasure left no earlier object version", drill.erase),
            ("work continued with a slow storage", drill.slow_storage),
            ("work continued with a full storage", drill.full_storage),
            ("work continued without the storage, and nothing unsaved was purged", drill.unavailable_storage),
            ("the backup and the archive caught up", drill.catch_up),
            ("orders were cancelled, revoked and held", drill.forbid),
            ("the machine was destroyed under load", drill.destroy),
            ("the restore held all resubmissions", drill.restore),
            ("work resumed after the review", drill.review),
            ("no effect was repeated or unauthorized, and the log replays", drill.verify),
        ]
        if run_parts(parts, processes):
            return 0
        for log in sorted(drill.machine.data.glob("logs/*.log")):
            print(f"{log.name}:", *log.read_text().splitlines()[-8:], sep="\n  ", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
