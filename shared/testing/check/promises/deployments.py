"""The two ways to run the project: `up`, and separate services that `apply` configures from another directory."""

import abc
import itertools
import json
import os
import re
import secrets
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, ClassVar, TypeVar
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import office_project
from debian import program
from harness import BINARIES, ROOT, Failed, expect
from network import free_port
from office_project import APPROVERS, BOARD, GRANTS, PEOPLE, RULES, Json
from tools import PARTS, WITHIN_S, Check

T = TypeVar("T")
WORKSPACE = "demo"
REPLICAS = 2
PRIVATE = "--allow-private-tools"


def until(probe: Callable[[], T | None], what: str) -> T:
    deadline = time.monotonic() + WITHIN_S
    while not (found := probe()):
        expect(time.monotonic() < deadline, f"timed out waiting for {what}")
        time.sleep(0.25)
    return found


def post(url: str, body: Json | bytes, headers: dict[str, str] | None = None) -> Any:
    """Sends JSON, or the bytes of a form."""
    if isinstance(body, dict):
        body, headers = json.dumps(body).encode(), {"Content-Type": "application/json"} | (headers or {})
    try:
        with urlopen(Request(url, body, headers or {}), timeout=WITHIN_S) as response:
            return json.loads(response.read() or "null")
    except HTTPError as error:
        raise Failed(f"{url}: {error.code} {error.read().decode()}") from error


class Provider(BaseHTTPRequestHandler):
    """Accepts the channel's replies and the notifications, and records the calls to the connected API."""

    record: Path
    # The last reply in each chat.
    replies: ClassVar[dict[str, str]] = {}
    # Every message, with its chat. A notification has none.
    messages: ClassVar[list[tuple[str | None, str]]] = []

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.messages.append((message.get("chat_id") and str(message["chat_id"]), json.dumps(message)))
        if "text" in message:
            self.replies[str(message["chat_id"])] = message["text"]
        self.accept()

    def do_GET(self) -> None:
        with self.record.open("a") as record:
            record.write(f"{self.path}\n")
        self.accept()

    def accept(self) -> None:
        self.send_response_only(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(b'{"ok": true}')


class Deployment(Check, abc.ABC):
    """`root` is the directory in which the tools run."""

    url: str
    nats_url: str
    passwords: Path

    def __init__(self, binaries: Path, root: Path) -> None:
        super().__init__(binaries, root)
        self.scratch = root
        self.tokens: dict[str, str] = {}
        # The views cost time for as long as their subscriber exists, but the broker gets its users only at the start.
        self.has_board = False
        self.pip(PARTS / "requirements.txt")
        self.pip(ROOT / "shared/sdk/requirements.txt", target="sdk")
        self.pip(ROOT / "deploy/demo/clients/requirements.txt", target="events")
        # The pinned packages come before those of the interpreter, which may be older.
        packages = (root / "python", root / "sdk", root / "events", ROOT / "shared/sdk/python/src")
        sys.path[:0] = [str(it) for it in packages]
        self.root = root / "host"
        office_project.create(self.root)
        self.record = self.root / "received"
        self.record.touch()
        Provider.record = self.record
        provider = ThreadingHTTPServer(("127.0.0.1", 0), Provider)
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        self.provider_url = f"http://127.0.0.1:{provider.server_port}"
        (root / "credentials.key").write_text(secrets.token_hex(32))
        self.env["CONTROL_PLANE_CREDENTIALS_KEY_FILE"] = str(root / "credentials.key")

    @abc.abstractmethod
    def deploy(self) -> None: ...

    @abc.abstractmethod
    def edit(self, rules: list[Json], tools: Json | None = None) -> bool:
        """Changes the file as one person, and confirms nothing. Returns whether the whole edit was applied."""

    def api(self, operation: str, body: Json, person: str = "admin") -> Any:
        return post(f"{self.url}/v1/{operation}", body, {"Authorization": f"Bearer {self.tokens[person]}"})

    def connect(self, name: str) -> None:
        """Adds an API in the console, and waits until a runner serves it."""
        request = {"name": name, "url": self.provider_url, "document": office_project.api_document()}
        admin = {"Authorization": f"Bearer {self.tokens['admin']}"}
        reviewed = post(f"{self.url}/connection-previews", request, admin)["digest"]
        post(f"{self.url}/connections", request | {"reviewed": reviewed}, admin)
        until(lambda: all(name in it["tools"] for it in self.command("status")["runners"]), f"{name} to be served")

    def add_user(self, name: str, roles: list[str], *options: str) -> None:
        self.tokens[name] = self.command("user", "add", name, *(f"--role={it}" for it in roles), *options)["token"]

    def add_people(self, *options: str) -> None:
        self.add_user("host", ["agent-host"], *options)
        for name in PEOPLE:
            self.add_user(name, ["submitter", "agent-host"], *GRANTS.get(name, []), *options)
        if self.has_board:
            self.add_user(BOARD, ["dashboard"], *options)
        for name in itertools.chain(*APPROVERS.values()):
            self.add_user(name, ["team-approver"], *options)

    def context(self, person: str, **fields: Any) -> str:
        """Returns a context file with one person's token."""
        file = self.scratch / f"{person}.json"
        identities = {person: {"id": person, "token": self.tokens[person]}}
        common = {"url": self.url, "workspace": WORKSPACE, "streams": 1, "identities": identities}
        file.write_text(json.dumps(common | fields))
        return str(file)

    def spawn(self, name: str, command: list[str], ready: str, **variables: str) -> subprocess.Popen[bytes]:
        log = self.scratch / f"{name}.log"
        process = self.processes.start(command, log, cwd=self.root, env=self.env | variables)
        self.processes.until(process, log, ready)
        return process


class Up(Deployment):
    def deploy(self) -> None:
        data = self.scratch / "data"
        self.env["CONTROL_PLANE_CONTEXT"] = str(data / "context.json")
        command = ["controlplane", "up", "--listen", "127.0.0.1:0", "--data", str(data), "--yes", PRIVATE]
        first = self.spawn("up", command, "Press Ctrl-C to stop.")
        self.command("hook", "install")
        self.add_people()
        # The broker gets its new users at the next start.
        first.terminate()
        self.processes.wait(first, WITHIN_S)
        office_project.write(self.root, self.provider_url, RULES)
        self.spawn("up", command, "Press Ctrl-C to stop.")
        expect(self.is_applied(), "the file is not applied", (self.scratch / "up.log").read_text())
        context = json.loads((data / "context.json").read_text())
        self.tokens |= {name: context["identities"][name]["token"] for name in ("admin", "approver")}
        self.url = context["url"]
        self.nats_url = context["natsUrl"]
        self.passwords = Path(context["identities"]["submitter"]["broker"]["passwordFile"]).parent

    def is_applied(self) -> bool:
        return bool(self.command("status")["project"]["state"] == "applied")

    def edit(self, rules: list[Json], tools: Json | None = None) -> bool:
        def reports() -> int:
            return len(re.findall(r"the edit is|apply this edit\?", (self.scratch / "up.log").read_text()))

        before = reports()
        office_project.write(self.root, self.provider_url, rules, tools)
        until(lambda: reports() > before, "`up` to read the edit")
        return self.is_applied()


class Services(Deployment):
    def deploy(self) -> None:
        self.passwords = self.scratch / "passwords"
        self.principals = str(self.scratch / "principals.json")
        Path(self.principals).write_text('{"principals": []}')
        in_file = ("--principals", self.principals, "--workspace", WORKSPACE)
        self.add_people(*in_file)
        self.add_user("approver", ["approver"], *in_file)
        for name in ("admin", "second"):
            self.add_user(name, ["admin", "user-admin"], *in_file)
        (self.scratch / "sessions.key").write_text(secrets.token_hex(32))
        self.start_broker()
        self.start_ingress({service: self.start_replicas(service) for service in BINARIES[1:]})
        users = {
            it: {"user": it, "passwordFile": str(self.passwords / f"{it}.password")} for it in ("worker", "operator")
        }
        self.env["CONTROL_PLANE_CONTEXT"] = self.context(
            "admin", natsUrl=self.nats_url, keys=str(self.scratch), worker=users["worker"],
            reader=users["operator"],
        )  # fmt: skip
        self.configure()
        for number in range(REPLICAS):
            until(partial(contains, self.scratch / f"runner-{number}.log", "serving"), "the runner to be ready")
            log = self.scratch / f"gateway-{number}.log"
            until(partial(contains, log, "/channels/chat"), "the gateway to run the channel")

    def start_broker(self) -> None:
        address = free_address()
        self.nats_url = f"nats://{address}"
        common = ("--durability", "process", "--principals", self.principals)
        config = self.scratch / "nats.conf"
        config.write_text(self.run(
            "controlplane", "broker-config", "--passwords", str(self.passwords), "--listen", address, *common,
            "--store", str(self.scratch / "store"), "--workspace", WORKSPACE,
        ))  # fmt: skip
        server = os.environ.get("CONTROL_PLANE_NATS_SERVER") or self.run(str(ROOT / "deploy/get-nats-server")).strip()
        self.spawn("broker", [server, "-c", str(config)], "Server is ready")
        self.run("controlplane", "install", "--nats-url", self.nats_url, *common,
                 "--nats-password-file", str(self.passwords / "installer.password"))  # fmt: skip

    def listen(self, name: str, command: list[str], **settings: str) -> str:
        """Starts a process that chooses its port, and returns its address."""
        file = self.scratch / f"{name}.address"
        variables = {f"CONTROL_PLANE_{key}": it for key, it in (settings | {"ADDRESS_FILE": str(file)}).items()}
        process = self.spawn(name, command, "", **variables)
        until(lambda: file.exists() or process.poll() is not None, f"{name} to listen")
        expect(file.exists(), f"{name} exited", (self.scratch / f"{name}.log").read_text())
        return file.read_text().strip()

    def settings(self, service: str) -> dict[str, str]:
        return {
            "NATS_URL": self.nats_url,
            "NATS_USER": service,
            "NATS_PASSWORD_FILE": str(self.passwords / f"{service}.password"),
            "NATS_API": "on",
            "DURABILITY": "process",
            "LISTEN": "127.0.0.1:0",
            "PRINCIPALS_FILE": self.principals,
            "SESSION_KEY_FILE": str(self.scratch / "sessions.key"),
        }

    def start_replicas(self, service: str) -> list[str]:
        settings = self.settings(service)
        names = [f"{service}-{number}" for number in range(REPLICAS)]
        addresses = [
            self.listen(it, [service], DATABASE_URL=f"sqlite://{self.scratch / it}", **settings) for it in names
        ]
        until(lambda: all(responds(f"http://{it}/readyz") for it in addresses), f"{service} to be ready")
        return addresses

    def start_ingress(self, addresses: dict[str, list[str]]) -> None:
        """Runs nginx with the shipped configuration, without TLS."""
        nginx = program("nginx", "nginx")
        own = free_address()
        self.url = f"http://{own}"
        gateway = ["controlplane", "service", "gateway", "--url", self.url, "--project", "controlplane.yaml", PRIVATE]
        settings = self.settings("gateway") | {"WORKSPACE": WORKSPACE}
        upstreams = {"127.0.0.1:8090": [self.listen(f"gateway-{it}", gateway, **settings) for it in range(REPLICAS)]}
        upstreams |= {f"{name}:8080": found for name, found in addresses.items()}
        text = re.sub(r" *ssl_certificate.*\n", "", (ROOT / "deploy/ingress/nginx.conf").read_text())
        text = text.replace("443 ssl http2", own)
        for name, found in upstreams.items():
            text = text.replace(f"server {name} max_fails=0;", " ".join(f"server {it} max_fails=0;" for it in found))
        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"):
            text += f"{kind}_temp_path {self.scratch / kind};\n"
        config = self.scratch / "nginx.conf"
        config.write_text(
            f"daemon off; master_process off; pid {self.scratch}/nginx.pid; error_log stderr;\n"
            f"events {{ worker_connections 8000; }}\nhttp {{\naccess_log off;\n{text}}}\n"
        )
        self.spawn("nginx", [nginx, "-c", str(config)], "")
        until(lambda: responds(f"{self.url}/openapi.json"), "nginx to listen")

    def configure(self) -> None:
        """Sets up a workspace that trusts no development key, so that lowering a risk takes two administrators."""
        self.checkout = self.scratch / "ci"
        self.key = str(self.scratch / "platform.pem")
        office_project.create(self.checkout)
        office_project.write(self.checkout, self.provider_url, [])
        self.run("controlplane", "check", "--project", str(self.checkout / "controlplane.yaml"))
        doctor = subprocess.run(["controlplane", "doctor"], env=self.env, capture_output=True, text=True, check=False)
        expect("no policy is active" in doctor.stdout, "`doctor` misses that there is no policy", doctor.stdout)
        expect(self.command("status")["lacksPolicy"], "`status` misses that there is no policy")
        policy = self.scratch / "policy"
        self.command("policy", "default", "--write", str(policy))
        keys = [{"publicKey": self.command("skill", "keygen", "--out", self.key)["publicKey"]}]
        settings = json.loads((policy / "bundle.json").read_text())
        publisher = {"id": "platform", "provenances": ["platform", "development"], "keys": keys}
        settings["trust"] = {"publishers": [publisher]}
        (policy / "bundle.json").write_text(json.dumps(settings))
        self.command("policy", "activate", str(policy))
        self.command("hook", "install", "--publisher", "platform")
        self.start_runners()
        settings = self.settings("notifier") | {"PROJECT": "controlplane.yaml", "WORKSPACE": WORKSPACE}
        self.listen("notifier", ["controlplane", "service", "notifier"], **settings)
        expect(not self.edit(RULES), "one administrator lowered a risk")
        self.run(*self.apply(), "--context", self.context("second"))
        shutil.copytree(self.checkout, self.root, dirs_exist_ok=True)

    def start_runners(self) -> None:
        """`apply` records the directory that they report."""
        shutil.copytree(self.checkout, self.root, dirs_exist_ok=True)
        for number in range(REPLICAS):
            self.spawn(f"runner-{number}", ["controlplane", "service", "runner"], "the runner follows")
        until(lambda: len(self.command("status")["runners"] or []) == REPLICAS, "the runners to check in")

    def apply(self) -> list[str]:
        return ["controlplane", "apply", "--yes", "--key", self.key, f"--project={self.checkout}/controlplane.yaml"]

    def edit(self, rules: list[Json], tools: Json | None = None) -> bool:
        office_project.write(self.checkout, self.provider_url, rules, tools)
        done = subprocess.run(self.apply(), env=self.env, capture_output=True, timeout=WITHIN_S, check=False)
        return done.returncode == 0


def free_address() -> str:
    return f"127.0.0.1:{free_port()}"


def contains(file: Path, text: str) -> bool:
    return text in file.read_text()


def responds(url: str) -> bool:
    try:
        with urlopen(url, timeout=WITHIN_S):
            return True
    except OSError:
        return False


DEPLOYMENTS: dict[str, type[Deployment]] = {"up": Up, "services": Services}
