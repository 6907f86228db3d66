#!/usr/bin/env python3
"""Performs a rolling restart of every service and broker behind the shipped ingress.

Runs three brokers and two instances of each service behind nginx with `deploy/ingress/nginx.conf`, while submitting
intents and reading lists. No request may be rejected, be interrupted or return a server error, and every execution must
finish. With `--from`, the processes start as an earlier release, and are upgraded as the manual describes.
Exit code 0: the test passed; 1: it failed; 2: it could not run.
"""

import argparse
import collections
import http.client
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from functools import partial
from pathlib import Path
from typing import Any

import fleet as fleets
import network as networks
import upgrade
from chronicle import Chronicle

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "check"))

from debian import Missing, program  # noqa: E402

INGRESS = HERE.parents[2] / "deploy" / "ingress" / "nginx.conf"
# The number of requests that must be served while a process is down, because a real update also takes time to start its
# replacement.
ANSWERS_WITHOUT = 10
# Longer than the 10 s after which a command returns a pending response.
ANSWER_WITHIN_S = 30
END_WITHIN_S = 60


def servers(addresses: list[str], found: re.Match[str]) -> str:
    return "\n".join(f"server {address}{found[1]};" for address in addresses)


def ingress(fleet: fleets.Fleet, root: Path) -> tuple[Path, int, ssl.SSLContext]:
    """Returns the shipped configuration, with this machine's addresses and its own certificate."""
    port = networks.free_port()
    certificate, key = root / "tls.crt", root / "tls.key"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "1", "-subj", "/CN=localhost",
         "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate],
        capture_output=True, check=True,
    )  # fmt: skip
    text = INGRESS.read_text()
    for service in ("intake", "projector"):
        addresses = [fleets.join(fleet.listens[f"{service}-{host}"]) for host in fleets.HOSTS]
        # For a name that resolves to several addresses, nginx creates one server per address.
        text = re.sub(
            rf"server {service}:8080(.*);",
            partial(servers, addresses),
            text,
        )
    text = text.replace("listen 443 ssl", f"listen 127.0.0.1:{port} ssl")
    text = text.replace("/etc/nginx/tls/tls.crt", str(certificate)).replace("/etc/nginx/tls/tls.key", str(key))
    folders = "".join(
        f"{kind}_temp_path {root}/{kind};\n" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    config = root / "nginx.conf"
    config.write_text(
        f"daemon off; master_process off; pid {root}/nginx.pid; error_log stderr;\n"
        f"events {{}}\nhttp {{\naccess_log off;\n{folders}{text}\n}}\n"
    )
    return config, port, ssl.create_default_context(cafile=certificate)


class Load:
    """Requests at a steady rate, each on its own thread, and their outcomes."""

    def __init__(self, token: str, port: int, trust: ssl.SSLContext, rate: float) -> None:
        self.headers = {"Content-Type": "application/json"}
        self.token = token
        self.address, self.port, self.trust, self.rate = "127.0.0.1", port, trust, rate
        self.statuses: collections.Counter[str] = collections.Counter()
        self.wrong: list[str] = []
        self.executions: set[str] = set()
        self.slowest = 0.0
        self.uses = "core.echo/echo"
        self.lock = threading.Lock()
        self.over = threading.Event()

    def run(self) -> None:
        number = 0
        threads: list[threading.Thread] = []
        while not self.over.wait(1 / self.rate):
            number += 1
            for work in (self.submit, self.read):
                thread = threading.Thread(target=work, args=[number])
                thread.start()
                threads.append(thread)
        for thread in threads:
            thread.join()

    def submit(self, number: int) -> None:
        steps = [{"id": "say", "uses": self.uses, "with": {"message": str(number)}}]
        body = {"workspaceId": fleets.WORKSPACE, "text": f"Say {number}", "draft": {"steps": steps}}
        answer = self.ask("POST", "/v1/intents", json.dumps(body), {"Idempotency-Key": f"rolling-{number}"})
        if answer:
            with self.lock:
                self.executions.add(answer["executionId"])

    def read(self, _number: int) -> None:
        self.ask("GET", "/v1/executions?limit=5")

    def has_answers(self, count: int) -> bool:
        return self.statuses.total() >= count

    def ask(self, method: str, path: str, body: str | None = None, headers: dict[str, str] | None = None) -> Any:
        began = time.monotonic()
        status: int | str
        headers = self.headers | (headers or {}) | {"Authorization": f"Bearer {self.token}"}
        connection = http.client.HTTPSConnection(self.address, self.port, timeout=ANSWER_WITHIN_S, context=self.trust)
        try:
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            status, text = answer.status, answer.read()
        except (OSError, http.client.HTTPException) as error:
            status, text = type(error).__name__, b""
        finally:
            connection.close()
        with self.lock:
            self.slowest = max(self.slowest, time.monotonic() - began)
            self.statuses[f"{method} {status}"] += 1
            if status not in (200, 201, 202):
                self.wrong.append(f"{time.strftime('%H:%M:%S')} {method} {path}: {status} {text[:200]!r}")
                return None
        return json.loads(text)


def restart(fleet: fleets.Fleet, load: Load, chronicle: Chronicle) -> None:
    """Restarts the processes one at a time, like a rolling update. Each must be ready before the next stops."""
    for process in fleet.of_role(*fleets.SERVICES, "broker"):
        began = time.monotonic()
        process.down(signal.SIGTERM)
        enough = load.statuses.total() + ANSWERS_WITHOUT
        fleet.until(partial(load.has_answers, enough), f"responses without {process.name}")
        if process.role != "broker":
            process.command = [fleet.binary(process.role)]
        process.up()
        fleet.until(partial(is_ready, fleet, process), f"{process.name} to be ready")
        chronicle.tell("restarted", f"{process.name}, {time.monotonic() - began:.1f} s")


def is_ready(fleet: fleets.Fleet, process: fleets.Process) -> bool:
    if process.role == "broker":
        return fleet.is_healthy(process.name)
    return fleet.is_ready(process)


def arguments() -> argparse.Namespace:
    first, _, rest = __doc__.partition("\n")
    parser = argparse.ArgumentParser(
        description=first, epilog=rest, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--load", type=float, default=5.0, metavar="R", help="submissions per second (default: 5)")
    add("--binaries", type=Path, metavar="DIR", default=HERE.parents[2] / "target" / "debug",
        help="directory of the service binaries (default: target/debug)")  # fmt: skip
    add("--from", dest="earlier", type=Path, metavar="FILE", help="the `controlplane` binary of an earlier release")
    add("--nats-server", type=Path, metavar="FILE", help="default: the one from deploy/get-nats-server")
    options = parser.parse_args()
    options.binaries = options.binaries.resolve()
    options.servers, options.streams, options.durability = 3, 1, "process"
    options.ack_wait_ms, options.log = 15_000, "info"
    return options


def main() -> int:
    options = arguments()
    root = Path(tempfile.mkdtemp(prefix="control-plane-rolling-")).resolve()
    chronicle = Chronicle()
    parts: list[fleets.Fleet | networks.Relay] = []
    # Without this setting, services on the loopback interface stop with no delay.
    os.environ["CONTROL_PLANE_STOP_AFTER"] = "5s"
    try:
        nginx = program("nginx", "nginx")
        brokers = [f"n{number}" for number in range(1, options.servers + 1)]
        network = networks.Loopback([*fleets.HOSTS, "w", *brokers])
        fleet = fleets.Fleet(options, network, root, chronicle)
        parts.append(fleet)
        release = upgrade.EarlierRelease(fleet, options.earlier.resolve()) if options.earlier else None
        fleet.start_brokers(fleets.nats_server(options.nats_server))
        clients = {name: ports["client"] for name, ports in fleet.brokers.items()}
        relay = networks.Relay(network, [*fleets.HOSTS, "w"], clients)
        parts.append(relay)
        fleet.start_services(relay)
        fleet.write_context()
        bundle = root / "policy"
        fleet.controlplane("policy", "default", "--write", str(bundle))
        fleet.controlplane("--as", "admin", "policy", "activate", str(bundle))
        config, port, trust = ingress(fleet, root)
        fleet.add("nginx", "ingress", network.hub, [nginx, "-c", str(config)])
        load = Load(fleet.identities[fleets.SUBMITTERS[0]]["token"], port, trust, options.load)
        fleet.until(lambda: load.ask("GET", "/v1/executions?limit=1") is not None, "the ingress to respond")
        if release:
            load.uses = release.run_project()
        load.statuses.clear()
        load.wrong.clear()
        running = threading.Thread(target=load.run)
        running.start()
        try:
            if release:
                release.upgrade_brokers()
            restart(fleet, load, chronicle)
            if release:
                release.replace_bridge(load.statuses.total)
        finally:
            load.over.set()
            running.join()
        left = fleet.uncompleted(load.executions, END_WITHIN_S)
        if release:
            load.wrong += release.verify(len(load.executions))
    except (networks.Impossible, Missing) as reason:
        print(f"cannot: {reason}", file=sys.stderr)
        return 2
    finally:
        for part in parts:
            part.close()
        shutil.rmtree(root, ignore_errors=True)
    print(f"responses: {dict(sorted(load.statuses.items()))}; the slowest took {load.slowest:.1f} s")
    for line in [*load.wrong[:20], *(f"{execution} has not completed" for execution in sorted(left)[:20])]:
        print(line)
    lost = f"{len(load.wrong)} requests and {len(left)} executions"
    print(lost if load.wrong or left else "no request was lost")
    return int(bool(load.wrong or left))


if __name__ == "__main__":
    sys.exit(main())
