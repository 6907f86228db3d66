"""Separate services, on a server that includes the accounts from `broker-config`."""

import json
import signal
import subprocess

from harness import BINARIES, expect
from platform_joined import ECHO, Joined
from platform_site import Parts, until
from platform_tutorial import patched

PRINCIPALS = ("--principals", "principals.json")


class Services(Joined):
    def parts(self) -> Parts:
        return [
            ("the server loads the accounts from `broker-config`", self.include),
            ("two projectors publish outcomes and views", self.publish),
            ("either projector continues without the other", self.take_turns),
        ]

    def include(self) -> None:
        self.start_server()
        (self.root / "principals.json").write_text('{"principals": []}')
        in_file = (*PRINCIPALS, "--workspace", "demo")
        self.token = self.command("user", "add", "admin", "--role", "admin", *in_file)["token"]
        for name, role in (("billing", "agent"), ("board", "dashboard")):
            self.run("controlplane", "user", "add", name, "--type", "service", "--role", role, *in_file)
        self.run("controlplane", "broker-config", "--include", "control-plane", "--passwords", "passwords", *in_file)
        self.config.write_text(patched(self.config.read_text()))
        self.server.send_signal(signal.SIGHUP)
        self.processes.until(self.server, self.root / "nats.log", "Reloaded server configuration")
        installer = ("--nats-url", self.env["NATS_URL"], "--nats-password-file", "passwords/installer.password")
        self.run("controlplane", "install", *installer, *PRINCIPALS, "--durability", "process")
        self.shop = self.connect("shop")
        self.views = self.connect("ops").subscribe("cp.view.>")

    def start_service(self, service: str, name: str) -> subprocess.Popen[bytes]:
        address = self.root / f"{name}.address"
        address.unlink(missing_ok=True)
        settings = {
            "NATS_URL": self.env["NATS_URL"],
            "NATS_USER": service,
            "NATS_PASSWORD_FILE": f"passwords/{service}.password",
            "NATS_API": "on",
            "DURABILITY": "process",
            "LISTEN": "127.0.0.1:0",
            "ADDRESS_FILE": str(address),
            "PRINCIPALS_FILE": "principals.json",
            "DATABASE_URL": f"sqlite://{name}.db",
        }
        variables = [f"CONTROL_PLANE_{key}={value}" for key, value in settings.items()]
        process = self.spawn(name, ["env", *variables, "controlplane", "service", service])
        until(lambda: address.exists() or process.poll() is not None, f"{name} to listen")
        expect(address.exists(), f"{name} has exited", self.output(name))
        return process

    def publish(self) -> None:
        for service in (it for it in BINARIES[1:] if it != "projector"):
            self.start_service(service, service)
        self.projectors = {it: self.start_service("projector", it) for it in ("first", "second")}
        url, queries = (f"http://{(self.root / f'{it}.address').read_text().strip()}" for it in ("intake", "first"))
        identities = {"admin": {"id": "admin", "token": self.token}}
        context = {"url": url, "queriesUrl": queries, "workspace": "demo", "streams": 1, "identities": identities}
        (self.root / "context.json").write_text(json.dumps(context))
        self.run("controlplane", "policy", "default", "--write", "policy")
        self.run("controlplane", "--context", "context.json", "policy", "activate", "policy")
        self.expect_reports("both")

    def expect_reports(self, name: str) -> None:
        self.shop.publish(name, ECHO, {"message": "hello"})
        self.expect_outcomes((name, "done"))
        until(lambda: name in [it["text"] for it in self.view("executions")["items"]], f"the view of {name}")

    def take_turns(self) -> None:
        for name, projector in self.projectors.items():
            projector.kill()
            self.processes.wait(projector, 60)
            self.expect_reports(f"without-{name}")
            self.start_service("projector", name)
