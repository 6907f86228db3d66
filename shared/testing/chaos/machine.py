"""One machine with `controlplane up`, and a worker whose ledger survives the machine's loss."""

import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import fleet
from client import Answer
from harness import Failed, Processes, environment, expect
from network import HERE

TIMEOUT_S = 180


class Machine:
    def __init__(self, binaries: Path, root: Path, processes: Processes) -> None:
        self.root = root
        self.data = root / ".control-plane"
        self.ledger = root / "ledger.jsonl"
        self.processes = processes
        self.env = environment(binaries, root) | {"CONTROL_PLANE_NATS_SERVER": str(fleet.nats_server(None))}

    def start(self, *options: str) -> None:
        log = self.root / "up.log"
        command = ["controlplane", "up", "--json", "--listen", "127.0.0.1:0", *options]
        self.up = self.processes.start(command, log, cwd=self.root, env=self.env)
        self.processes.until(self.up, log, '"identities"')
        self.addresses = next(json.loads(line) for line in log.read_text().splitlines() if '"identities"' in line)
        self.identities = json.loads((self.data / "context.json").read_text())["identities"]
        env = self.env | {
            "PYTHONPATH": str(fleet.python_packages()),
            "CP_NATS_URL": self.addresses["natsUrl"],
            "CP_NATS_USER": "worker",
            "CP_NATS_PASSWORD": self.password("worker"),
            "CP_WORKSPACE": fleet.WORKSPACE,
        }
        command = [sys.executable, "-B", str(HERE / "worker.py"), "--serve", "chaos-work", "--ledger", str(self.ledger)]
        log = self.root / "worker.log"
        self.processes.until(self.processes.start(command, log, env=env), log, "ready: serving")

    def stop(self) -> None:
        self.processes.close()

    def destroy(self) -> None:
        """Kills `up`, the broker and the services at once, and deletes the data directory."""
        self.up.send_signal(signal.SIGSTOP)
        for children in Path(f"/proc/{self.up.pid}/task").glob("*/children"):
            for child in children.read_text().split():
                # The shell frees the broker's shared memory after `up` has exited, as a reboot would.
                if Path(f"/proc/{child}/comm").read_text() != "sh\n":
                    os.kill(int(child), signal.SIGKILL)
        self.processes.forget(self.up)
        self.stop()
        shutil.rmtree(self.data)

    def run(self, *words: str) -> str:
        result = subprocess.run(
            ["controlplane", *words], cwd=self.root, env=self.env, stdin=subprocess.DEVNULL, capture_output=True,
            text=True, timeout=TIMEOUT_S, check=False,
        )  # fmt: skip
        expect(result.returncode == 0, f"`controlplane {' '.join(words)}` failed", result.stdout + result.stderr)
        return result.stdout

    def request(self, token: str, path: str, body: dict[str, Any] | None = None, key: str | None = None) -> Answer:
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        if key:
            headers["Idempotency-Key"] = key
        try:
            status, content = fetch(f"{self.addresses['url']}/v1/{path}", json.dumps(body) if body else None, headers)
        except (OSError, http.client.HTTPException) as error:
            return Answer(0, reason=type(error).__name__)
        return Answer(status, json.loads(content))

    def metric(self, name: str) -> float:
        _, text = fetch(self.addresses["metrics"]["projector"], None, {})
        return float(re.findall(rf"^control_plane_{name}\b.* (\S+)$", text, re.MULTILINE)[0])

    def jetstream(self, operation: str, body: dict[str, Any] | None = None) -> Any:
        """Calls the broker's JetStream API as the installer."""
        login = json.dumps({"user": "installer", "pass": self.password("installer"), "verbose": False})
        payload = json.dumps(body or {})
        inbox = "_INBOX_installer.drill"
        lines = [f"CONNECT {login}", f"SUB {inbox} 1", f"PUB $JS.API.{operation} {inbox} {len(payload)}", payload, ""]
        port = urlsplit(self.addresses["natsUrl"]).port
        with socket.create_connection(("127.0.0.1", port), TIMEOUT_S) as broker, broker.makefile() as replies:
            broker.sendall("\r\n".join(lines).encode())
            for line in replies:
                expect(not line.startswith("-ERR"), f"the broker rejected {operation}", line)
                if line.startswith("MSG"):
                    reply = json.loads(next(replies))
                    expect("error" not in reply, f"{operation} failed: {reply}")
                    return reply
        raise Failed(f"the broker did not reply to {operation}")

    def calls(self) -> list[dict[str, Any]]:
        # A line without a newline is still being written.
        return [it for it in map(json.loads, self.ledger.read_text().split("\n")[:-1]) if "dispatched" in it]

    def password(self, user: str) -> str:
        return (self.data / "secrets" / f"{user}.password").read_text().strip()


def fetch(url: str, body: str | None, headers: dict[str, str]) -> tuple[int, str]:
    parts = urlsplit(url)
    with contextlib.closing(http.client.HTTPConnection(parts.netloc, timeout=TIMEOUT_S)) as connection:
        connection.request("POST" if body else "GET", parts.path, body, headers)
        response = connection.getresponse()
        return response.status, response.read().decode()
