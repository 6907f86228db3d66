"""What an operator provides for a package: a network, a public name with its certificate, a bucket and a project."""

import asyncio
import json
import socket
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import bucket
import notes_project
from engine import Engine
from harness import READY_WITHIN_S, WITHIN_S, Processes, environment, expect
from network import Address, Namespaces, Place
from provider import openssl
from seaweed import Seaweed

PUBLIC = "control-plane.example.com"
URL = f"https://{PUBLIC}"
STORAGE = "s3.example.com"
BROKERS = "*.control-plane-broker.default.svc"
PLACES_MAX = 24


class Webhook(BaseHTTPRequestHandler):
    """Accepts notifications and chat replies, and is the API that is connected in the console."""

    def do_GET(self) -> None:
        is_allowed = self.headers["Authorization"] == "Bearer a-long-token" or self.path.endswith("/getMe")
        self.send_response_only(200 if is_allowed else 401)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(b'{"issuer": "test"}')

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response_only(200)
        self.end_headers()


class Site:
    def __init__(self, scratch: Path, programs: dict[str, Path], processes: Processes) -> None:
        self.scratch = scratch
        self.network = Namespaces(str(it) for it in range(PLACES_MAX))
        self.places: dict[str, Place] = {}
        subnet = self.network.hub.address.rpartition(".")[0]
        self.address, self.storage_address = f"{subnet}.253", f"{subnet}.252"
        self.network.ip("addr", "add", f"{self.storage_address}/24", "dev", self.network.root_wire)
        self.network.ip("link", "set", "lo", "up")
        self.bucket: Seaweed | None = None
        self.public_tls = scratch / "tls"
        self.authority = self.public_tls / "ca.crt"
        self.engine = Engine(scratch, programs, self.authority, processes)
        trust = dict.fromkeys(("SSL_CERT_FILE", "AWS_CA_BUNDLE"), str(self.authority))
        self.env = environment(programs["controlplane"].parent, scratch) | trust
        hosts = scratch / "hosts"
        hosts.write_text(f"127.0.0.1 localhost\n{self.address} {PUBLIC}\n")
        self.run("mount", "--bind", hosts, "/etc/hosts")
        self.issue_certificate()
        self.project = scratch / "project"
        self.project.mkdir()
        for name, text in notes_project.FILES.items():
            if name.startswith("project/"):
                (scratch / name).write_text(text)
        webhook = ThreadingHTTPServer((self.address, 0), Webhook)
        threading.Thread(target=webhook.serve_forever, daemon=True).start()
        self.webhook_url = f"http://{self.address}:{webhook.server_port}"
        # The files that are not part of the project, and that each package provides in its own way.
        self.secret_files = {"approvers.url": self.webhook_url.encode()}
        approvers = {"kind": "slack", "urlFile": "./secrets/approvers.url", "private": True}
        chat = notes_project.CHAT | {"apiUrl": self.webhook_url}
        file = notes_project.PROJECT | {"notifications": {"approvers": approvers}, "channels": {"chat": chat}}
        (self.project / "controlplane.yaml").write_text(json.dumps(file))
        self.run("controlplane", "check", "--project", "project/controlplane.yaml")

    def run(self, *words: str | Path) -> str:
        done = subprocess.run(
            words, cwd=self.scratch, env=self.env, capture_output=True, text=True, timeout=READY_WITHIN_S, check=False
        )
        expect(done.returncode == 0, f"`{' '.join(map(str, words))[:200]}` failed", done.stdout + done.stderr)
        return done.stdout

    def place(self, name: str) -> Place:
        return self.places.setdefault(name, self.network.places[str(len(self.places))])

    def issue_certificate(self) -> None:
        at = self.public_tls
        at.mkdir()
        key = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
        openssl("req", "-x509", *key, "-subj", "/CN=Authority", "-keyout", self.scratch / "ca.key",
                "-out", self.authority, "-addext", "keyUsage=keyCertSign")  # fmt: skip
        openssl("req", "-x509", *key, "-subj", f"/CN={PUBLIC}", "-keyout", at / "tls.key", "-out", at / "tls.crt",
                "-CA", self.authority, "-CAkey", self.scratch / "ca.key", "-addext", "basicConstraints=CA:FALSE",
                "-addext", f"subjectAltName=DNS:{PUBLIC},DNS:{STORAGE},DNS:{BROKERS}")  # fmt: skip

    def start_bucket(self) -> str:
        """Returns its credentials."""
        tls = self.public_tls
        self.bucket = bucket.start(self.scratch / "bucket", self.storage_address, tls / "tls.crt", tls / "tls.key")
        self.bucket.create_bucket()
        return f"AWS_ACCESS_KEY_ID={self.bucket.key_id}\nAWS_SECRET_ACCESS_KEY={self.bucket.secret}\n"

    def publish(self, address: Address, target: Address) -> None:
        relay = bucket.relay(socket.create_server(address), None, target)
        threading.Thread(target=lambda: asyncio.run(relay), daemon=True).start()

    def apply(self) -> None:
        """Runs the command that follows the installation of every package."""
        self.run("controlplane", "apply", "--project", "project/controlplane.yaml", "--key", "publisher.pem", "--trust",
                 "--yes")  # fmt: skip

    def use(self) -> None:
        """Signs in by URL, connects a tool and a personal account, and sends a chat message and a notification."""
        self.ingress = notes_project.Ingress(PUBLIC, self.address, ssl.create_default_context(cafile=self.authority))
        self.token = json.loads(self.run("controlplane", "--json", "user", "add", "ann", "--role=submitter"))["token"]
        self.sign_in = self.ingress.sign_in(self.token, self.ingress)
        self.ingress.connect_account(self.token)
        link = json.loads(self.run("controlplane", "--json", "open"))["url"]
        self.ingress.connect_directory(link, self.webhook_url, self.ingress)
        for _ in range(4):
            self.ingress.use_tools(self.sign_in)
        self.ingress.send_event("before")
        status = json.loads(self.run("controlplane", "--json", "status"))
        expect(not status["channels"] + status["notifications"], "a part of the file is not running", str(status))
        self.run("controlplane", "notice", "test", "approvers")

    def use_again(self) -> None:
        self.ingress.use_tools(self.ingress.refresh(self.sign_in))
        self.ingress.send_event("after")

    def await_evidence(self) -> None:
        """Checks that checkpoints are signed, and that the log has a backup."""
        self.run("controlplane", "evidence", "checkpoint")
        deadline = time.monotonic() + WITHIN_S
        while "behind the log" not in (report := self.run("controlplane", "doctor")):
            expect(time.monotonic() < deadline, "the log has no backup", report)
            time.sleep(1)

    def await_problem(self, command: str, text: str) -> None:
        deadline = time.monotonic() + WITHIN_S
        while True:
            done = subprocess.run(["controlplane", command], env=self.env, capture_output=True, text=True, check=False)
            if text in done.stdout:
                return
            expect(time.monotonic() < deadline, f"`{command}` does not report `{text}`", done.stdout + done.stderr)

    def close(self) -> None:
        if self.bucket:
            self.bucket.process.kill()
            self.bucket.process.wait()
