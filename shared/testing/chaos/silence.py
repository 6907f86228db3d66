#!/usr/bin/env python3
"""Measures failover time when a host fails silently: its packets are dropped and no connection is refused.

Starts three brokers, two instances of each service and two workers, each in its own network namespace. Each broker's
host then goes silent in turn, followed by a worker's host. Exit code 0: within 20 s, every client switched to another
broker and the other worker handled every call; 1: they did not; 2: the test could not run. Requires root and iproute2.
"""

import argparse
import json
import shutil
import sys
import tempfile
import threading
import time
from functools import partial
from pathlib import Path

import fleet as fleets
import network as networks
import skills
from chronicle import Chronicle
from client import Client
from load import work

WITHIN_S = 20
# How long, and at what interval, executions are submitted after a worker has failed.
CALLS_FOR_S = 25
CALLS_EVERY_S = 0.5
# Long enough for an unanswered call to time out and be retried.
GIVEN_UP_AFTER_S = 60

HERE = Path(__file__).resolve().parent

# A client of a broker: its address and its name.
Who = tuple[str, str]


class Direct:
    """Replaces the relay. Processes connect directly to the brokers, and the kernel drops their packets."""

    def __init__(self, fleet: fleets.Fleet) -> None:
        self.fleet = fleet

    def route(self, _source: str, broker: str) -> networks.Address:
        return self.fleet.brokers[broker]["client"]


def clients(fleet: fleets.Fleet, brokers: list[str]) -> dict[Who, set[str]]:
    """Returns which of the given brokers each client is connected to, by client address and name."""
    found: dict[Who, set[str]] = {}
    for broker in brokers:
        _, body = fleet.monitor(broker, "/connz?limit=1024")
        for connection in (body or {}).get("connections", []):
            found.setdefault((connection["ip"], connection.get("name", "?")), set()).add(broker)
    return found


def brokers_vanish(fleet: fleets.Fleet, network: networks.Network) -> dict[str, dict[str, float | None]]:
    """Partitions each broker in turn, so that every client loses its broker once."""
    took = {}
    for victim in fleet.broker_names:
        took[victim] = broker_vanishes(fleet, network, victim)
        for process in fleet.of_role(*fleets.SERVICES):
            fleet.until(partial(fleet.is_ready, process), f"{process.name} to be ready")
        fleet.until(partial(fleet.is_healthy, victim), f"{victim} to recover")
    return took


def broker_vanishes(fleet: fleets.Fleet, network: networks.Network, victim: str) -> dict[str, float | None]:
    """Returns the seconds until each of a broker's clients connects to another one, or None if it never does."""
    connected = clients(fleet, fleet.broker_names)
    others = [name for name in fleet.broker_names if name != victim]
    missing = {who for who, brokers in connected.items() if brokers == {victim}}
    places = {place.address: name for name, place in network.places.items()}
    network.cut(victim)
    began = time.monotonic()
    took: dict[str, float | None] = {}
    while missing and time.monotonic() - began < 2 * WITHIN_S:
        for who in missing & set(clients(fleet, others)):
            took[f"{places.get(who[0], 'outside')}/{who[1]}"] = round(time.monotonic() - began, 1)
            missing.discard(who)
        time.sleep(0.2)
    network.join(victim)
    took |= {f"{places.get(ip, 'outside')}/{name}": None for ip, name in missing}
    return took


def follow(client: Client, turn: int, took: dict[int, float]) -> None:
    """Runs an execution with one call, and records the seconds from submission until it finishes."""
    began = time.monotonic()
    body = {"workspaceId": fleets.WORKSPACE, "text": f"call {turn}", "draft": {"steps": [work("one")]}}
    # A broker that has just recovered may still be electing leaders. The request is safe to retry, because its key maps
    # to the same execution.
    answer = client.command("submitter-1", "intent.submit", body, turn, key=f"call-{turn}")
    while answer.may_do_better and time.monotonic() - began < GIVEN_UP_AFTER_S:
        time.sleep(0.2)
        answer = client.command("submitter-1", "intent.submit", body, turn, key=f"call-{turn}")
    execution, after = answer.body.get("executionId"), None
    while execution and time.monotonic() - began < GIVEN_UP_AFTER_S:
        for item in client.feed("submitter-1", execution, after, turn):
            if item is None:
                return
            after, event = item
            if event["type"].endswith("execution.completed"):
                took[turn] = round(time.monotonic() - began, 1)
                return
            if event["type"].endswith("execution.failed"):
                print(f"{execution} failed: {event['data'].get('errorCode')}", file=sys.stderr)
                return
    print(f"call {turn}, {execution or answer.code}: unfinished after {GIVEN_UP_AFTER_S} s", file=sys.stderr)


def worker_vanishes(fleet: fleets.Fleet, network: networks.Network) -> dict[int, float | None]:
    """Returns the duration in seconds of each execution submitted after a worker's host failed."""
    client = Client(fleet)
    took: dict[int, float] = {}
    threads: list[threading.Thread] = []
    network.cut(fleets.WORKER_PLACES["worker-1"])
    began = time.monotonic()
    while time.monotonic() - began < CALLS_FOR_S:
        thread = threading.Thread(target=follow, args=[client, len(threads), took], daemon=True)
        thread.start()
        threads.append(thread)
        time.sleep(CALLS_EVERY_S)
    for thread in threads:
        thread.join(GIVEN_UP_AFTER_S)
    network.join(fleets.WORKER_PLACES["worker-1"])
    return {number: took.get(number) for number in range(len(threads))}


def arguments() -> argparse.Namespace:
    first, _, rest = __doc__.partition("\n")
    parser = argparse.ArgumentParser(
        description=first, epilog=rest, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--binaries", type=Path, metavar="DIR", default=HERE.parents[2] / "target" / "debug",
        help="directory of the service binaries (default: target/debug)")  # fmt: skip
    add("--nats-server", type=Path, metavar="FILE", help="default: the one from deploy/get-nats-server")
    add("--keep", type=Path, metavar="DIR", help="save logs in DIR")
    options = parser.parse_args()
    options.binaries = options.binaries.resolve()
    # Production settings, except that brokers do not fsync.
    options.servers, options.streams, options.durability = 3, 1, "process"
    options.ack_wait_ms, options.log = 15_000, "debug,async_nats=warn"
    return options


def measured(
    options: argparse.Namespace, root: Path
) -> tuple[dict[str, dict[str, float | None]], dict[int, float | None]]:
    brokers = [f"n{number}" for number in range(1, options.servers + 1)]
    network, reason = networks.make([*fleets.PLACES, *brokers])
    fleet = fleets.Fleet(options, network, root, Chronicle())
    try:
        if reason:
            raise networks.Impossible(reason)
        fleet.start_brokers(fleets.nats_server(options.nats_server))
        fleet.start_services(Direct(fleet))
        fleet.write_context()
        skills.install(fleet)
        fleet.start_workers()
        return brokers_vanish(fleet, network), worker_vanishes(fleet, network)
    finally:
        fleet.close()
        network.close()


def main() -> int:
    options = arguments()
    root = (options.keep or Path(tempfile.mkdtemp(prefix="control-plane-silence-"))).resolve()
    root.mkdir(parents=True, exist_ok=True)
    try:
        elsewhere, answered = measured(options, root)
    except networks.Impossible as reason:
        print(f"cannot: {reason}", file=sys.stderr)
        return 2
    finally:
        if not options.keep:
            shutil.rmtree(root, ignore_errors=True)
    print("a broker's host went silent; seconds until each of its clients switched to another:")
    for broker, took in elsewhere.items():
        print(f"{broker}: {json.dumps(dict(sorted(took.items())))}")
    print("a worker's host went silent; duration of each later execution in seconds:")
    print(json.dumps(list(answered.values())))
    parts = [[each for took in elsewhere.values() for each in took.values()], list(answered.values())]
    holds = all(part and all(each is not None and each <= WITHIN_S for each in part) for part in parts)
    longest = [max((each or 0 for each in part), default=0) for part in parts]
    print(f"longest: {longest[0]} s and {longest[1]} s; at most {WITHIN_S} s: {'yes' if holds else 'no'}")
    return 0 if holds else 1


if __name__ == "__main__":
    sys.exit(main())
