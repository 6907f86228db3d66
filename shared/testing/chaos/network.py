"""The simulated hosts ("places") where processes run, and the links between them.

With root and iproute2, each place is a network namespace attached to one bridge, like hosts on a switch. Otherwise
every place is this machine's loopback interface. In both cases, a relay between services and brokers can block traffic.
It also delays traffic if the kernel has no netem.
"""

import glob
import json
import os
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Iterable
from pathlib import Path

HERE = Path(__file__).resolve().parent

# Reserved for network benchmarks (RFC 2544), so no real host has these addresses.
NETWORK = "198.18"
SPACES = Path("/run/netns")
# These are below the ephemeral range, in which a connection could take a port before its server starts. The process ID
# keeps parallel runs apart.
CANDIDATE_PORTS = iter(range(10_000 + os.getpid() % 40 * 200, 20_000))

# Host and port.
Address = tuple[str, int]


class Impossible(Exception):
    """This machine does not support the operation. The message gives the reason."""


def free_port() -> int:
    """Returns a port that nothing listens on, and never the same one twice."""
    for port in CANDIDATE_PORTS:
        with socket.socket() as listener:
            try:
                listener.bind(("127.0.0.1", port))
            except OSError:
                continue
        return port
    raise Impossible("no free port is left")


class Place:
    """A simulated host: an address, and the network namespace that its commands run in."""

    def __init__(self, name: str, address: str, space: str = "") -> None:
        self.name = name
        self.address = address
        self.space = space

    def command(self, words: list[str]) -> list[str]:
        return ["nsenter", f"--net={SPACES / self.space}", *words] if self.space else words

    def port(self, usual: int) -> int:
        """Returns the standard port if the place has its own address, otherwise a free port."""
        return usual if self.space else free_port()


class Network:
    """Named places, and the hub between them."""

    kind: str
    places: dict[str, Place]
    hub: Place
    has_netem: bool

    def cut(self, name: str) -> None:
        raise NotImplementedError

    def join(self, name: str) -> None:
        raise NotImplementedError

    def delay(self, name: str, ms: int) -> None:
        raise NotImplementedError

    def close(self) -> None:
        raise NotImplementedError


class Loopback(Network):
    """Every place is 127.0.0.1."""

    kind = "loopback"

    def __init__(self, names: Iterable[str]) -> None:
        self.places = {name: Place(name, "127.0.0.1") for name in names}
        self.hub = Place("hub", "127.0.0.1")
        self.has_netem = False

    def close(self) -> None:
        pass


class Namespaces(Network):
    """Each place has its own namespace, linked to a bridge in the hub's namespace."""

    kind = "namespaces"

    def __init__(self, names: Iterable[str]) -> None:
        self.places = {}
        self.prefix = f"cpchaos-{os.getpid()}-"
        self.root_wire = f"cpc{os.getpid()}"
        subnet = f"{NETWORK}.{free_subnet()}"
        try:
            self.hub = Place("hub", f"{subnet}.254", self.prefix + "hub")
            self.add_space(self.hub)
            self.ip("-n", self.hub.space, "link", "add", "br0", "type", "bridge")
            self.ip("-n", self.hub.space, "addr", "add", f"{self.hub.address}/24", "dev", "br0")
            self.ip("-n", self.hub.space, "link", "set", "br0", "up")
            for number, name in enumerate(names, 1):
                place = Place(name, f"{subnet}.{number}", self.prefix + name)
                self.places[name] = place
                self.add_space(place)
                self.ip("link", "add", self.wire(name), "netns", self.hub.space,
                        "type", "veth", "peer", "name", "eth0", "netns", place.space)  # fmt: skip
                self.plug(self.wire(name))
                self.ip("-n", place.space, "addr", "add", f"{place.address}/24", "dev", "eth0")
                self.ip("-n", place.space, "link", "set", "eth0", "up")
            # This process is outside all of the namespaces, and reaches the services over its own link.
            self.ip("link", "add", self.root_wire, "type", "veth",
                    "peer", "name", "outside", "netns", self.hub.space)  # fmt: skip
            self.plug("outside")
            self.ip("addr", "add", f"{subnet}.253/24", "dev", self.root_wire)
            self.ip("link", "set", self.root_wire, "up")
            self.has_netem = self.try_netem()
        except BaseException:
            self.close()
            raise

    def add_space(self, place: Place) -> None:
        self.ip("netns", "add", place.space)
        self.ip("-n", place.space, "link", "set", "lo", "up")

    def plug(self, wire: str) -> None:
        self.ip("-n", self.hub.space, "link", "set", wire, "master", "br0", "up")

    def wire(self, name: str) -> str:
        return f"w-{name}"

    def try_netem(self) -> bool:
        wire = self.wire(next(iter(self.places)))
        netem = ("qdisc", "add", "dev", wire, "root", "netem", "delay", "1ms")
        if shutil.which("tc") is None or self.tc(*netem) != 0:
            return False
        self.tc("qdisc", "del", "dev", wire, "root")
        return True

    def cut(self, name: str) -> None:
        self.ip("-n", self.hub.space, "link", "set", self.wire(name), "down")

    def join(self, name: str) -> None:
        self.ip("-n", self.hub.space, "link", "set", self.wire(name), "up")

    def delay(self, name: str, ms: int) -> None:
        """Delays traffic to the place by twice the given time, and does not delay traffic from it."""
        wire = ("dev", self.wire(name), "root")
        self.tc("qdisc", "del", *wire)
        if ms:
            self.tc("qdisc", "add", *wire, "netem", "delay", f"{2 * ms}ms", f"{ms // 2}ms")

    def ip(self, *words: str) -> None:
        run = subprocess.run(["ip", *words], capture_output=True, text=True, check=False)
        if run.returncode != 0:
            raise Impossible(f"`ip {' '.join(words)}`: {run.stderr.strip()}")

    def tc(self, *words: str) -> int:
        command = self.hub.command(["tc", *words])
        return subprocess.run(command, capture_output=True, check=False).returncode

    def close(self) -> None:
        remove_spaces(self.prefix)
        run = ["ip", "link", "del", self.root_wire]
        subprocess.run(run, capture_output=True, check=False)


def remove_spaces(prefix: str) -> None:
    # A link is deleted along with the namespace that it ends in.
    for path in glob.glob(str(SPACES / (prefix + "*"))):
        command = ["ip", "netns", "del", os.path.basename(path)]
        subprocess.run(command, capture_output=True, check=False)


def remove_left_behind() -> None:
    """Removes the namespaces of runs that were killed before they could clean up."""
    for path in SPACES.glob("cpchaos-*"):
        owner = path.name.split("-")[1]
        if not Path("/proc", owner).exists():
            remove_spaces(f"cpchaos-{owner}-")


def free_subnet() -> int:
    taken = subprocess.run(["ip", "-4", "addr"], capture_output=True, text=True, check=False).stdout
    numbers = [(os.getpid() + step) % 256 for step in range(256)]
    return next(number for number in numbers if f"{NETWORK}.{number}." not in taken)


def make(names: list[str]) -> tuple[Network, str | None]:
    """Returns namespaces if they can be created, otherwise the loopback network and the reason."""
    for tool in ("ip", "nsenter"):
        if shutil.which(tool) is None:
            return Loopback(names), f"`{tool}` is not installed"
    if os.geteuid() != 0:
        return Loopback(names), "network namespaces need root"
    remove_left_behind()
    try:
        return Namespaces(names), None
    except Impossible as reason:
        return Loopback(names), str(reason)


class Relay:
    """Runs and controls the relay process."""

    def __init__(self, network: Network, sources: Iterable[str], brokers: dict[str, Address]) -> None:
        """`brokers` has the host and port of each broker, by name."""
        self.lock = threading.Lock()
        self.ports = {
            (source, broker): network.hub.port(20_000 + number)
            for number, (source, broker) in enumerate(
                (source, broker) for source in sources for broker in brokers
            )
        }
        self.address = network.hub.address
        routes = [
            {"source": source, "target": broker, "listen": [self.address, port],
             "connect": brokers[broker]}
            for (source, broker), port in self.ports.items()
        ]  # fmt: skip
        command = network.hub.command([sys.executable, str(HERE / "relay.py")])
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
        )
        assert self.process.stdin and self.process.stdout, "both are pipes"
        self.input = self.process.stdin
        self.tell(routes)
        if self.process.stdout.readline() != "ready\n":
            raise Impossible("the relay failed to start")

    def tell(self, what: object) -> None:
        with self.lock:
            self.input.write(json.dumps(what) + "\n")
            self.input.flush()

    def set(self, source: str = "*", target: str = "*", delay_ms: int = 0, hole: bool = False) -> None:
        self.tell({"from": source, "to": target, "delayMs": delay_ms, "hole": hole})

    def end_connections(self, source: str) -> None:
        """Closes the existing connections. New ones are allowed."""
        self.tell({"from": source, "to": "*", "break": True})

    def route(self, source: str, broker: str) -> Address:
        return self.address, self.ports[source, broker]

    def close(self) -> None:
        # The relay exits when its input closes, even if this process is killed.
        self.input.close()
        self.process.wait()
