"""The processes of a run: brokers, two instances of each service, and workers.

They are supervised as by an init system, while faults kill and pause them.
"""

import argparse
import ctypes
import hashlib
import http.client
import json
import os
import re
import secrets
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from chronicle import Chronicle
from disk import Disk
from network import HERE, Address, Impossible, Network, Place

sys.path.append(str(HERE.parent / "check"))

from dependencies import site_packages
from harness import ROOT, Failed

SERVICES = ("intake", "planner", "verifier", "executor", "projector")
HOSTS = ("a", "b")
WORKSPACE = "demo"
WORKERS = {"worker-1": "chaos-work", "worker-2": "chaos-work", "rude": "chaos-rude"}
# The host of each worker. The two that share calls are on different hosts, so that they can be partitioned separately.
WORKER_PLACES = {"worker-1": "w", "worker-2": "v", "rude": "v"}
PLACES = (*HOSTS, *sorted(set(WORKER_PLACES.values())))

# A process that exits unprompted restarts after this time, like a systemd unit after `RestartSec`.
RESTART_AFTER_S = 1.0
# Long enough for a debug build on a busy machine.
READY_WITHIN_S = 60

SUBMITTERS = tuple(f"submitter-{number}" for number in range(1, 5))
GRANTS = {
    **{
        name: ["intent.submit", "plan.compile", "plan.draft", "plan.verify", "execution.start",
               "execution.cancel", "execution.signal", "execution.read", "trace.read", "trace.payloads"]
        for name in SUBMITTERS
    },
    "approver": ["execution.approve", "execution.read", "trace.read", "trace.payloads"],
    "corrector": ["execution.approve", "execution.read", "trace.read", "trace.payloads"],
    "operator": ["intent.submit", "execution.start", "hold.set", "schedule.create", "schedule.disable"],
    "admin": ["execution.cancel", "execution.read", "trace.read", "policy.activate", "policy.read",
              "skill.install", "skill.read", "erasure.request", "retention.read"],
}  # fmt: skip

LIBC = ctypes.CDLL(None, use_errno=True)
PR_SET_PDEATHSIG = 1


def die_with_parent() -> None:
    if sys.platform == "linux":
        LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


class Process:
    """A supervised process. `lives` has an entry for every start."""

    def __init__(
        self,
        name: str,
        role: str,
        place: Place,
        command: list[str],
        env: dict[str, str],
        log: Path,
        chronicle: Chronicle,
        user: int | None = None,
    ) -> None:
        self.name = name
        self.user = user
        self.role = role
        self.place = place
        self.command = command
        self.env = env
        self.log = log
        self.chronicle = chronicle
        self.lives: list[dict[str, Any]] = []
        self.changed = threading.Condition()
        self.wanted = True
        self.closing = False
        self.child: subprocess.Popen[bytes] | None = None
        # This thread forks the child and lives as long as it does, because the child receives its parent-death signal
        # when the thread exits.
        self.thread = threading.Thread(target=self.keep, daemon=True)
        self.thread.start()

    def keep(self) -> None:
        while True:
            with self.changed:
                self.changed.wait_for(lambda: self.wanted or self.closing)
                if self.closing:
                    return
                child, life = self.start()
            # Reap the child with the lock held, so that no signal is sent to a process that has reused its PID.
            os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
            with self.changed:
                code = child.wait()
                self.child = None
                life["ended"] = time.time()
                life["code"] = code
                life["expected"] = not self.wanted
                self.changed.notify_all()
                if self.closing:
                    return
                if self.wanted:
                    text = f"{self.name} exited unprompted ({code}): {self.last_line()}"
                    self.chronicle.tell("ended", text, process=self.name)
                    self.changed.wait_for(lambda: self.closing, timeout=RESTART_AFTER_S)

    def start(self) -> tuple[subprocess.Popen[bytes], dict[str, Any]]:
        with open(self.log, "ab") as log:
            self.child = child = subprocess.Popen(
                self.place.command(self.command), stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                env={**os.environ, **self.env}, start_new_session=True, preexec_fn=die_with_parent,
                user=self.user, group=self.user,
            )  # fmt: skip
            life = {"pid": child.pid, "began": time.time(), "logFrom": log.tell()}
        self.lives.append(life)
        self.changed.notify_all()
        return child, life

    def last_line(self) -> str:
        with open(self.log, "rb") as log:
            log.seek(max(0, os.path.getsize(self.log) - 2000))
            lines = log.read().decode(errors="replace").strip().splitlines()
        return lines[-1][:300] if lines else "no output"

    def has_said(self, text: str) -> bool:
        return self.log.exists() and text in self.log.read_text()

    def send(self, number: int) -> None:
        # A reaped child has a return code. Its PID may have been reused, so it must not be signaled.
        with self.changed:
            if self.child is not None and self.child.returncode is None:
                os.kill(self.child.pid, number)

    def down(self, number: int = signal.SIGKILL) -> None:
        """Stops the process, waits for it to exit, and does not restart it."""
        with self.changed:
            self.wanted = False
        self.send(number)
        with self.changed:
            if not self.changed.wait_for(lambda: self.child is None, timeout=20) and self.child:
                self.child.kill()
                self.changed.wait_for(lambda: self.child is None)

    def up(self) -> None:
        with self.changed:
            self.wanted = True
            self.changed.notify_all()

    def close(self) -> None:
        with self.changed:
            self.closing = True
            self.wanted = False
            self.changed.notify_all()
        self.send(signal.SIGKILL)
        self.thread.join()

    def incarnations(self) -> Iterator[dict[str, Any]]:
        """Yields each start of the process, with the incarnation that it logged."""
        with open(self.log, "rb") as log:
            text = log.read()
        ends = [life["logFrom"] for life in self.lives[1:]] + [len(text)]
        for life, end in zip(self.lives, ends, strict=True):
            part = text[life["logFrom"] : end]
            found = part.partition(b"incarnation=")[2].split()
            yield {**life, "incarnation": found[0].decode() if found else None}


class Wires(Protocol):
    """Provides the address at which a host reaches a broker."""

    def route(self, source: str, broker: str, /) -> Address: ...


class Fleet:
    def __init__(self, options: argparse.Namespace, network: Network, root: Path, chronicle: Chronicle) -> None:
        self.options = options
        self.network = network
        self.root = root
        self.chronicle = chronicle
        self.passwords = root / "passwords"
        self.processes: dict[str, Process] = {}
        self.disks: dict[str, Disk] = {}
        # Additional environment variables for the services.
        self.settings: dict[str, str] = {}
        self.entry_points = set(WORKERS.values())
        self.identities = {name: {"id": name, "token": secrets.token_hex(32)} for name in GRANTS}
        self.broker_names = [f"n{number}" for number in range(1, options.servers + 1)]
        for directory in ("logs", "run", "keys", "brokers", "ledger"):
            (root / directory).mkdir()
        self.packages = python_packages()

    def binary(self, name: str) -> str:
        return str(self.options.binaries / name)

    def controlplane(self, *words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        run = subprocess.run(
            [self.binary("controlplane"), "--context", str(self.root / "context.json"), *words],
            capture_output=True, text=True, check=False,
        )  # fmt: skip
        if check and run.returncode != 0:
            raise Impossible(f"`controlplane {words[0]}` failed: {run.stderr}{run.stdout}")
        return run

    def add(self, name: str, role: str, place: Place, command: list[str], env: dict[str, str] | None = None) -> Process:
        log = self.root / "logs" / f"{name}.log"
        process = Process(name, role, place, command, env or {}, log, self.chronicle)
        self.processes[name] = process
        return process

    def of_role(self, *roles: str) -> list[Process]:
        return [process for process in self.processes.values() if process.role in roles]

    # Brokers

    def start_brokers(self, nats_server: str | Path) -> None:
        places = {name: self.network.places[name] for name in self.broker_names}
        self.brokers = {
            name: {kind: (place.address, place.port(usual)) for kind, usual in
                   (("client", 4222), ("cluster", 6222), ("monitor", 8222))}
            for name, place in places.items()
        }  # fmt: skip
        for name, place in places.items():
            config = self.root / "brokers" / f"{name}.conf"
            config.touch(mode=0o600)
            config.write_text(self.broker_config(name))
            command = [str(nats_server), "-c", str(config)]
            self.add(name, "broker", place, command, {"GOMEMLIMIT": "512MiB"})
        self.direct_url = ",".join(f"nats://{join(ports['client'])}" for ports in self.brokers.values())
        for name in self.broker_names:
            self.until(partial(self.is_healthy, name), f"{name} to be ready")
        self.install("--storage", str(self.root / "storage"))

    def install(self, *options: str) -> None:
        self.controlplane(
            "install", "--nats-url", self.direct_url, "--streams", str(self.options.streams),
            "--nats-password-file", str(self.passwords / "installer.password"),
            "--replicas", str(self.options.servers), "--durability", self.options.durability,
            *options,
        )  # fmt: skip

    def broker_config(self, name: str) -> str:
        ports = self.brokers[name]
        store = self.root / "brokers" / name
        serves = [word for entry in sorted(self.entry_points) for word in ("--serves", entry)]
        config = self.controlplane(
            "broker-config", "--passwords", str(self.passwords), "--listen", join(ports["client"]),
            "--store", str(store), "--streams", str(self.options.streams),
            "--durability", self.options.durability, "--workspace", WORKSPACE, *serves,
        ).stdout  # fmt: skip
        config += f"server_name: {name}\nhttp: \"{join(ports['monitor'])}\"\n"
        if len(self.brokers) > 1:
            routes = ", ".join(f'"nats-route://{join(other["cluster"])}"' for other in self.brokers.values())
            # The brokers do not advertise their addresses, because clients would bypass the relay.
            config += (
                f'cluster {{ name: chaos, listen: "{join(ports["cluster"])}", '
                f"routes: [{routes}], no_advertise: true }}\n"
            )
        return config

    def monitor(self, name: str, path: str) -> tuple[int | None, Any]:
        """Returns the status and JSON from a broker's monitoring endpoint, or None for both if it does not respond."""
        host, port = self.brokers[name]["monitor"]
        return get(host, port, path)

    def is_healthy(self, name: str) -> bool:
        return self.monitor(name, "/healthz")[0] == 200

    def leader(self) -> str:
        """Returns the leader of the first execution stream, according to the brokers that respond."""
        for name in self.broker_names:
            status, body = self.monitor(name, "/jsz?accounts=true&streams=true")
            if status != 200:
                continue
            for account in body.get("account_details") or []:
                for stream in account.get("stream_detail") or []:
                    leader: str | None = (stream.get("cluster") or {}).get("leader")
                    if stream["name"] == "CONTROL_PLANE_00" and leader in self.brokers:
                        return leader
        return self.broker_names[0]

    # Services

    def start_services(self, relay: Wires) -> None:
        self.relay = relay
        principals = [
            {"id": identity["id"], "type": "user", "workspace": WORKSPACE, "grants": sorted(GRANTS[name]),
             "tokenHash": hashlib.sha256(identity["token"].encode()).hexdigest()}
            for name, identity in self.identities.items()
        ]  # fmt: skip
        (self.root / "principals.json").write_text(json.dumps({"principals": principals}))
        self.listens: dict[str, Address] = {}
        for host in HOSTS:
            place = self.network.places[host]
            url = self.url_from(host)
            for number, service in enumerate(SERVICES):
                self.start_service(service, host, place, url, place.port(8081 + number))
        for process in self.of_role(*SERVICES):
            self.until(partial(self.is_ready, process), f"{process.name} to be ready")

    def start_service(self, service: str, host: str, place: Place, url: str, port: int) -> None:
        name = f"{service}-{host}"
        self.listens[name] = (place.address, port)
        env = {
            "CONTROL_PLANE_NATS_URL": url,
            "CONTROL_PLANE_NATS_USER": service,
            "CONTROL_PLANE_NATS_PASSWORD_FILE": str(self.passwords / f"{service}.password"),
            "CONTROL_PLANE_STREAMS": str(self.options.streams),
            "CONTROL_PLANE_DURABILITY": self.options.durability,
            "CONTROL_PLANE_ACK_WAIT_MS": str(self.options.ack_wait_ms),
            "CONTROL_PLANE_LISTEN": join((place.address, port)),
            # The hosts are namespaces on this machine, so no unencrypted traffic leaves it.
            "CONTROL_PLANE_PLAINTEXT": "allow",
            "CONTROL_PLANE_LOG": self.options.log,
            "CONTROL_PLANE_CLOCK_OFFSET_FILE": str(self.clock_file(name)),
            "CONTROL_PLANE_PRINCIPALS_FILE": str(self.root / "principals.json"),
            "CONTROL_PLANE_DATABASE_URL": f"sqlite://{self.root / 'run' / name}.sqlite",
        }
        if service == "projector":
            env["CONTROL_PLANE_ARCHIVER_PASSWORD_FILE"] = str(self.passwords / "archiver.password")
        self.add(name, service, place, [self.binary(service)], env | self.settings)

    def url_from(self, host: str) -> str:
        return ",".join(f"nats://{join(self.relay.route(host, name))}" for name in self.broker_names)

    def clock_file(self, name: str) -> Path:
        return self.root / "run" / f"{name}.clock"

    def step_clock(self, name: str, ms: int) -> None:
        part = self.clock_file(name).with_suffix(".part")
        part.write_text(str(ms))
        part.rename(self.clock_file(name))

    def is_ready(self, process: Process) -> bool:
        return get(*self.listens[process.name], "/readyz")[0] == 200

    def postgres_writer(self) -> str:
        """Returns the projector that writes to PostgreSQL, or the first one if none does."""
        names = [process.name for process in self.of_role("projector")]
        for name in names:
            _, metrics = fetch(*self.listens[name], "/metrics")
            if re.search(rb"^control_plane_postgres_writer\S* 1$", metrics, re.MULTILINE):
                return name
        return names[0]

    def write_context(self) -> None:
        listens = self.listens
        context = {
            "url": f"http://{join(listens['intake-a'])}",
            "queriesUrl": f"http://{join(listens['projector-a'])}",
            "natsUrl": self.direct_url,
            "workspace": WORKSPACE,
            "streams": self.options.streams,
            "identities": self.identities,
            "reader": {"user": "operator", "passwordFile": str(self.passwords / "operator.password")},
            "keys": str(self.root / "keys"),
        }
        (self.root / "context.json").write_text(json.dumps(context, indent=2))

    # Workers

    def start_workers(self) -> None:
        env = {
            "PYTHONPATH": str(self.packages),
            "PYTHONDONTWRITEBYTECODE": "1",
            "CP_NATS_USER": "worker",
            "CP_NATS_PASSWORD": (self.passwords / "worker.password").read_text().strip(),
            "CP_WORKSPACE": WORKSPACE,
        }
        for name, entry in WORKERS.items():
            command = [
                sys.executable, str(HERE / "worker.py"), "--serve", entry,
                "--ledger", str(self.root / "ledger" / f"{name}.jsonl"),
            ]  # fmt: skip
            place = WORKER_PLACES[name]
            over = env | {"CP_NATS_URL": self.url_from(place)}
            process = self.add(name, "worker", self.network.places[place], command, over)
            self.until(partial(process.has_said, "ready: serving"), f"{name} to serve")

    # All processes

    def until(self, holds: Callable[[], object], what: str, within: float = READY_WITHIN_S) -> None:
        deadline = time.monotonic() + within
        while not holds():
            if time.monotonic() > deadline:
                raise Impossible(f"waited {within} s for {what}; see {self.root / 'logs'}")
            time.sleep(0.1)

    def uncompleted(self, executions: set[str], within: float) -> set[str]:
        """Returns the executions that do not complete in time."""
        deadline = time.monotonic() + within
        words = ("--as", "admin", "--json", "execution", "list", "--all", "--status", "completed")
        while True:
            pages = [json.loads(line) for line in self.controlplane(*words).stdout.splitlines()]
            left = executions - {item["executionId"] for page in pages for item in page["items"]}
            if not left or time.monotonic() > deadline:
                return left
            time.sleep(1)

    def close(self) -> None:
        for process in self.processes.values():
            process.close()
        for disk in self.disks.values():
            disk.close()


def join(address: Address) -> str:
    return f"{address[0]}:{address[1]}"


def get(host: str, port: int, path: str, timeout: float = 2) -> tuple[int | None, Any]:
    status, body = fetch(host, port, path, timeout)
    try:
        return status, json.loads(body) if body.startswith(b"{") else None
    except ValueError:
        return None, None


def fetch(host: str, port: int, path: str, timeout: float = 2) -> tuple[int | None, bytes]:
    connection = http.client.HTTPConnection(host, port, timeout=timeout)
    try:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read()
    except (OSError, http.client.HTTPException):
        return None, b""
    finally:
        connection.close()


def python_packages() -> Path:
    """Returns a directory with the worker's dependencies, at the hashes that the demo worker pins."""
    try:
        return site_packages(ROOT / "deploy" / "demo" / "requirements.txt")
    except Failed as failed:
        raise Impossible(f"the worker's Python packages cannot be installed: {failed}") from None


def nats_server(given: str | Path | None) -> str | Path:
    """Returns the given nats-server, else the one specified in the environment, else the pinned one."""
    given = given or os.environ.get("CONTROL_PLANE_NATS_SERVER")
    if given:
        return given
    run = subprocess.run(
        [sys.executable, str(ROOT / "deploy" / "get-nats-server")], stdout=subprocess.PIPE, text=True, check=False
    )
    if run.returncode != 0:
        raise Impossible("cannot download nats-server")
    return run.stdout.strip()
