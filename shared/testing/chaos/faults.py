"""The faults: their effects, requirements and schedule.

The whole schedule is derived from the seed before anything runs. If a fault's target is still disrupted by another
fault, the new fault waits until that one has ended.
"""

import heapq
import random
import signal
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import disk
from chronicle import Chronicle
from fleet import HOSTS, SERVICES, WORKER_PLACES, Fleet
from network import Loopback, Network, Relay

CLOCK_STEP_MS = 3_600_000

# These occur twice in every round, because they cause takeovers.
TWICE = ("kill-executor", "pause-executor")

# Multiples of the mean time between faults.
GAP_SPREAD = (0.4, 1.6)


class Fault:
    """A kind of fault. `begin` starts it, and `end` stops it after the random duration from `lasts`."""

    # The duration, either in seconds or, in `takeovers`, as multiples of the takeover timeout.
    seconds = (0.3, 5.0)
    takeovers: tuple[float, float] | None = None
    # True if it disrupts a broker. Only one may be disrupted at a time, or three servers lose their quorum.
    of_broker = False

    def __init__(self, fleet: Fleet, relay: Relay, rng: random.Random) -> None:
        self.fleet = fleet
        self.relay = relay
        self.rng = rng

    def lasts(self) -> float:
        if self.takeovers:
            ack_wait: float = self.fleet.options.ack_wait_ms / 1000
            return self.rng.uniform(*self.takeovers) * ack_wait
        return self.rng.uniform(*self.seconds)

    def target(self) -> str | None:
        """Returns the target, chosen in advance. None means that `choose` picks it when the fault starts."""
        raise NotImplementedError

    def choose(self) -> str:
        raise NotImplementedError

    def hinders(self, target: str) -> list[str]:
        """Returns the names of the processes that the fault disrupts."""
        return [target]

    def begin(self, target: str) -> str | None:
        """Starts the fault and returns details to report, if any."""
        raise NotImplementedError

    def end(self, target: str) -> str | None:
        raise NotImplementedError


class Kill(Fault):
    """Sends SIGKILL, and restarts the process a few seconds later."""

    def __init__(self, role: str, *given: Any) -> None:
        super().__init__(*given)
        self.role = role

    def target(self) -> str | None:
        return self.rng.choice([process.name for process in self.fleet.of_role(self.role)])

    def begin(self, target: str) -> None:
        self.fleet.processes[target].down(signal.SIGKILL)

    def end(self, target: str) -> None:
        self.fleet.processes[target].up()


class KillBroker(Kill):
    of_broker = True


class KillProjector(Kill):
    """Kills the projector that writes to PostgreSQL."""

    def target(self) -> str | None:
        return None

    def choose(self) -> str:
        return self.fleet.postgres_writer()


class Pause(Fault):
    """Sends SIGSTOP, then SIGCONT after the process's work has been taken over."""

    takeovers = (1.3, 2.2)

    def target(self) -> str | None:
        return self.rng.choice([process.name for process in self.fleet.of_role("executor")])

    def begin(self, target: str) -> None:
        self.fleet.processes[target].send(signal.SIGSTOP)

    def end(self, target: str) -> None:
        self.fleet.processes[target].send(signal.SIGCONT)


class PauseLeader(Pause):
    """Pauses the broker that leads the execution stream."""

    of_broker = True

    def target(self) -> str | None:
        return None

    def choose(self) -> str:
        return self.fleet.leader()


class Cut(Fault):
    """Disconnects a host's network link. No traffic passes, and no connection reports an error."""

    takeovers: tuple[float, float] | None = (0.3, 2.0)

    def target(self) -> str:
        return self.rng.choice(HOSTS)

    def hinders(self, target: str) -> list[str]:
        return [f"{service}-{target}" for service in SERVICES]

    def begin(self, target: str) -> str | None:
        self.fleet.network.cut(target)
        return None

    def end(self, target: str) -> None:
        self.fleet.network.join(target)


class CutBroker(Cut):
    """Disconnects a broker's network link, so that it reaches neither the services nor its peers."""

    of_broker = True

    def target(self) -> str:
        return self.rng.choice(self.fleet.broker_names)

    def hinders(self, target: str) -> list[str]:
        return [target]


class Hole(Cut):
    """Blocks all traffic between a host's services and the brokers. Callers can still reach the services."""

    def begin(self, target: str) -> None:
        self.relay.set(source=target, hole=True)

    def end(self, target: str) -> None:
        self.relay.set(source=target)


class Silence(Hole):
    """Blocks all traffic to and from a worker host until the broker drops its workers.

    Other workers must handle the calls that were sent to that host.
    """

    takeovers = None
    seconds = (10.0, 16.0)

    def target(self) -> str:
        return self.rng.choice(sorted(set(WORKER_PLACES.values())))

    def hinders(self, target: str) -> list[str]:
        return [worker for worker, place in WORKER_PLACES.items() if place == target]


class Reconnection(Fault):
    """Closes every connection between a service host and the brokers.

    New connections work, but in-flight requests and responses are lost.
    """

    seconds = (0.1, 1.0)

    def target(self) -> str:
        return self.rng.choice(HOSTS)

    def hinders(self, target: str) -> list[str]:
        return [f"{service}-{target}" for service in SERVICES]

    def begin(self, target: str) -> None:
        self.relay.end_connections(target)

    def end(self, target: str) -> None:
        pass


class WorkersReconnection(Reconnection):
    """Closes every connection between a worker host and the brokers."""

    def target(self) -> str:
        return self.rng.choice(sorted(set(WORKER_PLACES.values())))

    def hinders(self, target: str) -> list[str]:
        return [worker for worker, place in WORKER_PLACES.items() if place == target]


class Delay(Cut):
    """Delays all traffic between a host's services and the brokers."""

    takeovers = None
    seconds = (4.0, 12.0)

    def begin(self, target: str) -> str:
        ms = self.rng.randint(40, 400)
        if self.fleet.network.has_netem:
            self.fleet.network.delay(target, ms)
        else:
            self.relay.set(source=target, delay_ms=ms)
        return f"{ms} ms each way"

    def end(self, target: str) -> None:
        if self.fleet.network.has_netem:
            self.fleet.network.delay(target, 0)
        else:
            self.relay.set(source=target)


class DiskFull(Fault):
    """Fills a broker's disk completely, then frees it.

    The broker's streams stay in their write error state until a restart, so the fault restarts the broker, as an
    operator would.
    """

    of_broker = True
    seconds = (2.0, 8.0)

    def target(self) -> str:
        return self.rng.choice(self.fleet.broker_names)

    def begin(self, target: str) -> None:
        self.fleet.disks[target].fill()

    def end(self, target: str) -> str:
        self.fleet.disks[target].free()
        broker = self.fleet.processes[target]
        broker.down(signal.SIGTERM)
        broker.up()
        return "freed, and the broker restarted"


class Clock(Fault):
    """Steps one service's wall clock, and corrects it later."""

    takeovers = (0.5, 1.5)

    def __init__(self, step_ms: int, *given: Any) -> None:
        super().__init__(*given)
        self.step_ms = step_ms

    def target(self) -> str:
        return f"{self.rng.choice(SERVICES)}-{self.rng.choice(HOSTS)}"

    def begin(self, target: str) -> None:
        self.fleet.step_clock(target, self.step_ms)

    def end(self, target: str) -> None:
        self.fleet.step_clock(target, 0)


def kinds() -> dict[str, Callable[..., Fault]]:
    """Returns the fault constructors by name, in the order shown in the help."""
    made = {f"kill-{service}": lambda *given, role=service: Kill(role, *given) for service in SERVICES}
    return {
        **made,
        "kill-projector": lambda *given: KillProjector("projector", *given),
        "kill-postgres": lambda *given: Kill("postgres", *given),
        "kill-worker": lambda *given: Kill("worker", *given),
        "kill-broker": lambda *given: KillBroker("broker", *given),
        "pause-executor": Pause,
        "pause-leader": PauseLeader,
        "cut": Cut,
        "cut-broker": CutBroker,
        "hole": Hole,
        "silence-worker": Silence,
        "reconnect": Reconnection,
        "reconnect-worker": WorkersReconnection,
        "delay": Delay,
        "disk-full": DiskFull,
        "clock-forward": lambda *given: Clock(CLOCK_STEP_MS, *given),
        "clock-back": lambda *given: Clock(-CLOCK_STEP_MS, *given),
    }


def impossible(network: Network, network_reason: str | None, binaries: Path) -> dict[str, str]:
    """Returns the kinds that this machine does not support, each with the reason."""
    found = {}
    if isinstance(network, Loopback):
        for name in ("cut", "cut-broker"):
            found[name] = f"no network namespaces: {network_reason}"
    if reason := disk.why_not():
        found["disk-full"] = reason
    if b"CONTROL_PLANE_CLOCK_OFFSET_FILE" not in Path(binaries / "executor").read_bytes():
        for name in ("clock-forward", "clock-back"):
            found[name] = "the binaries were built without `--features failpoints`"
    return found


class Schedule:
    """The order and timing of the faults. Each kind occurs at least once if time permits."""

    def __init__(self, names: list[str], fleet: Fleet, relay: Relay, seed: int, seconds: float, gap_s: float) -> None:
        rng = random.Random(f"{seed}/faults")
        made = {name: make(fleet, relay, rng) for name, make in kinds().items() if name in names}
        self.entries: list[tuple[float, str, Fault, str | None, float]] = []
        at = 0.5
        round_of: list[str] = []
        while at < seconds:
            if not round_of:
                names = [*made, *(name for name in TWICE if name in made)]
                round_of = rng.sample(names, len(names))
            name = round_of.pop()
            fault = made[name]
            self.entries.append((at, name, fault, fault.target(), fault.lasts()))
            at += gap_s * rng.uniform(*GAP_SPREAD)


# An active fault: (end, number, name, fault, target, record).
Opened = tuple[float, int, str, Fault, str, dict[str, Any]]


class Storm:
    """Runs a schedule."""

    def __init__(self, schedule: Schedule, fleet: Fleet, chronicle: Chronicle) -> None:
        self.schedule = schedule
        self.fleet = fleet
        self.chronicle = chronicle
        self.open: list[Opened] = []  # a heap
        self.records: list[dict[str, Any]] = []
        self.stop = threading.Event()

    def run(self, until: float) -> None:
        began = time.time()
        for number, (at, name, fault, target, lasts) in enumerate(self.schedule.entries):
            if not self.pass_time(min(began + at, until)):
                break
            target = fault.choose() if target is None else target
            while self.open and self.is_hindered(fault, target) and time.time() < until:
                self.pass_time(min(self.open[0][0], until))
            if time.time() >= until:
                break
            self.begin(number, name, fault, target, min(lasts, until - time.time()))
        self.pass_time(until)
        self.end_all()

    def is_hindered(self, fault: Fault, target: str) -> bool:
        """True if an active fault disrupts the same process, or if both faults disrupt a broker.

        Three brokers keep their quorum after losing one, but not after losing two.
        """
        if fault.of_broker and any(opened[3].of_broker for opened in self.open):
            return True
        hindered = {process for opened in self.open for process in opened[5]["hinders"]}
        return bool(hindered & set(fault.hinders(target)))

    def pass_time(self, until: float) -> bool:
        """Waits until the given time, ending faults as they expire. Returns False if the storm must stop."""
        while True:
            due = min(until, self.open[0][0]) if self.open else until
            if self.stop.wait(max(0, due - time.time())):
                return False
            if self.open and self.open[0][0] <= time.time():
                self.end(heapq.heappop(self.open))
            elif time.time() >= until:
                return True

    def begin(self, number: int, name: str, fault: Fault, target: str, lasts: float) -> None:
        begun = time.time()
        record = {"fault": name, "target": target, "hinders": fault.hinders(target), "began": begun}
        said = fault.begin(target)
        text = f"{target}, for {lasts:.1f} s" + (f": {said}" if said else "")
        self.chronicle.tell(name, text, target=target)
        self.records.append(record)
        heapq.heappush(self.open, (time.time() + lasts, number, name, fault, target, record))

    def end(self, opened: Opened) -> None:
        _, _, name, fault, target, record = opened
        said = fault.end(target)
        record["ended"] = time.time()
        lasted = record["ended"] - record["began"]
        text = f"{target}, after {lasted:.1f} s" + (f": {said}" if said else "")
        self.chronicle.tell(f"{name} ends", text, target=target)

    def end_all(self) -> None:
        while self.open:
            self.end(heapq.heappop(self.open))
