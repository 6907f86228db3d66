"""Outcomes and views, when processes crash and when data or principals go away."""

import json
import os
import shutil
import signal
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from harness import expect
from network import free_port
from platform_site import TRACE_ID, Client, Json, Parts, Site, kinds, until
from platform_tutorial import patched

ECHO = "core.echo/echo"
UP = ("controlplane", "up", "--yes", "--listen", "127.0.0.1:0")
SECRET = "hunter2-correct-horse"
# More than the broker stores for one publisher.
BACKLOG = 4096 + 8
MORE_ACTIONS = """
@skill.action(effect="write", risk="low")
def close() -> str:
    return "closed"

@skill.action(effect="write", risk="low")
def bounce() -> str:
    raise RuntimeError("no such account")

@skill.action(effect="external", risk="low")
def mail(subject: str = "") -> str:
    raise RuntimeError("the mail server timed out")
"""


def refund(order: str, cents: int = 24000) -> Json:
    return {"order": order, "cents": cents, "currency": "EUR"}


def receives(client: Client, outcome: tuple[str, str]) -> bool:
    return outcome in kinds(client.fetch())


class Failures(Site):
    def parts(self) -> Parts:
        return [
            ("the control plane joins the server", self.join),
            ("each kind of outcome reaches its publisher, and only that one", self.each_kind),
            ("of two events with one ID, the first runs", self.conflicts),
            ("queued intents meet the rules and tools that were edited meanwhile", self.edits),
            ("no outcome is lost when the publisher or the projector is killed", self.crashes),
            ("views follow permissions, and mask secrets", self.permissions),
            ("a restart of the server and of `up` loses nothing", self.restarts),
            ("refusals beyond the broker's limit wait in the inbox", self.backlog),
            ("an erasure removes an execution from the views, and its unread outcome", self.erasure),
            ("a revoked principal receives nothing more", self.revocation),
            ("a joined control plane recovers its data directory, its log, or both", self.recovery),
            ("a restore keeps passwords and unread outcomes", self.restore),
            ("on a cluster, every stream has three replicas", self.cluster),
        ]

    def start_up(self, *options: str, ready: str = "Ctrl-C") -> None:
        self.up = self.spawn("up", [*UP, *options], ready)

    def stop_up(self) -> None:
        self.up.terminate()
        self.processes.wait(self.up, 60)

    def join(self) -> None:
        project = self.root / "controlplane.yaml"
        rules = "rules:\n  - deny: bank/close\n  - allow: [bank/bounce, bank/mail]"
        project.write_text(project.read_text().replace("rules:", rules))
        worker = self.root / "bank/skill.py"
        worker.write_text(worker.read_text().replace("if __name__", f"{MORE_ACTIONS}\nif __name__"))
        self.start_server()
        server = ("--nats-url", self.env["NATS_URL"], "--nats-include", "control-plane")
        services = ("--publisher", "billing", "--publisher", "shipping", "--dashboard", "board")
        self.start_up(*server, *services, ready="accounts.conf")
        billing = 'include "control-plane/demo.billing.conf"'
        both = f'{billing}\n    include "control-plane/demo.shipping.conf"'
        self.config.write_text(patched(self.config.read_text()).replace(billing, both))
        self.server.send_signal(signal.SIGHUP)
        self.processes.until(self.up, self.root / "up.log", "Ctrl-C")
        self.shop = self.connect("shop")
        self.ops = self.connect("ops")
        self.views = self.ops.subscribe("cp.view.>")

    def expect_outcomes(self, *expected: tuple[str | None, str], principal: str = "billing") -> list[Json]:
        outcomes = self.shop.outcomes(len(expected), principal)
        found = kinds(outcomes)
        expect(sorted(found, key=str) == sorted(expected, key=str), f"the outcomes are {found}, not {expected}")
        return outcomes

    def view(self, name: str) -> Any:
        """Returns the next message of a view."""
        seen = len(self.views)
        subject = f"cp.view.demo.board.{name}"
        return json.loads(until(lambda: next((it for on, it in self.views[seen:] if on == subject), None), subject))

    def each_kind(self) -> None:
        shop = self.shop
        shop.publish("done", ECHO, {"message": "hello"})
        shop.publish("done", ECHO, {"message": "hello"})
        shop.publish("rule", "bank/close", {})
        shop.publish("fails", "bank/bounce", {})
        shop.publish("lost", "bank/mail", {})
        shop.publish("no-tool", "bank/rob", {})
        shop.publish("workspace", ECHO, {"message": "hello"}, workspaceId="other")
        shop.publish("vote", "bank/refund", refund("A-1"))
        shop.publish("parcel", ECHO, {"message": "hello"}, "shipping")
        shop.store("cp.inbox.demo.billing", b"not JSON")
        shop.store("cp.inbox.demo.billing", b"{}", {"ce-id": "caf%C3%A9", "ce-source": "/shop"})
        outcomes = self.expect_outcomes(
            ("done", "done"), ("rule", "denied"), ("fails", "failed"), ("no-tool", "refused"), ("workspace", "refused"),
            ("vote", "waiting"), ("lost", "unknown"), (None, "refused"), ("café", "refused"),
        )  # fmt: skip
        for outcome in (it for it in outcomes if it.get("subject") not in (None, "café")):
            expect(TRACE_ID in outcome["traceparent"], "the trace context is missing", json.dumps(outcome))
            expect(outcome["data"]["event"] == {"source": "/shop", "id": outcome["subject"]}, "the event is missing")
        self.expect_outcomes(("parcel", "done"), principal="shipping")
        expect(not self.ops.fetch(), "another account can fetch the outcomes")

        executions = {it.get("subject"): it["data"].get("executionId") for it in outcomes}
        self.run("controlplane", "execution", "resolve", executions["lost"], "call", "--done", "--reason", "it arrived")
        self.expect_outcomes(("lost", "done"))
        shop.publish("kept", "bank/mail", {"subject": "another"})
        [kept] = self.expect_outcomes(("kept", "unknown"))
        resolve = ("execution", "resolve", kept["data"]["executionId"], "call", "--done", "--no-resume")
        self.run("controlplane", *resolve, "--reason", "it arrived")
        self.expect_outcomes(("kept", "done"))
        self.run("controlplane", "execution", "reject", executions["vote"], "--as", "ann", "--reason", SECRET, "--yes")
        shop.publish("done", ECHO, {"message": "another"})
        outcomes = self.expect_outcomes(("vote", "denied"), ("done", "refused"))
        expect(SECRET not in json.dumps(outcomes), "an outcome quotes an approver", json.dumps(outcomes))

    def conflicts(self) -> None:
        names = [f"twice-{it}" for it in range(20)]
        self.stop_up()
        for name in names:
            self.shop.publish(name, ECHO, {"message": "first"})
            self.shop.publish(name, "bank/close", {})
        self.start_up()
        self.expect_outcomes(*((it, kind) for it in names for kind in ("done", "refused")))

    def edits(self) -> None:
        self.stop_up()
        self.shop.publish("new-rule", "bank/bounce", {})
        self.shop.publish("new-code", "bank/refund", refund("A-2", 100))
        project = self.root / "controlplane.yaml"
        project.write_text(project.read_text().replace("deny: bank/close", "deny: [bank/close, bank/bounce]"))
        with (self.root / "bank/skill.py").open("a") as worker:
            worker.write("# Edited\n")
        self.start_up()
        self.expect_outcomes(("new-rule", "denied"), ("new-code", "done"))

    def kill(self, service: str) -> None:
        listed = subprocess.run(["ps", "-o", "pid=,args=", "--ppid", str(self.up.pid)], capture_output=True, text=True,
                                check=True)  # fmt: skip
        for pid, name, *_ in (it.split() for it in listed.stdout.splitlines()):
            if name == service:
                os.kill(int(pid), signal.SIGKILL)

    def crashes(self) -> None:
        names = [f"crash-{it}" for it in range(90)]
        for number, name in enumerate(names):
            self.shop.publish(name, ECHO, {"message": name})
            if number == 30:
                # The publisher dies between receiving and acknowledging.
                dying = self.connect("shop")
                until(partial(dying.fetch, ack=False), "an outcome")
                dying.close()
            if number in (31, 60):
                self.view("totals")
                self.kill("projector")
        self.expect_outcomes(*((it, "done") for it in names))

        def completed() -> set[str]:
            changes = [json.loads(it) for on, it in self.views if on.startswith("cp.view.demo.board.executions.")]
            return {it["text"] for it in changes if it["status"] == "completed"}

        until(lambda: completed() >= set(names), "the dashboard to see every execution complete")

    def permissions(self) -> None:
        self.shop.publish("secret", "bank/refund", refund("4111 1111 1111 1111"))
        self.shop.publish("plain", "bank/refund", refund("order-of-maria"))
        self.expect_outcomes(("secret", "waiting"), ("plain", "waiting"))
        until(lambda: self.view("approvals")["total"] == 2, "both approvals")
        expect(not any(b"order-of-maria" in it for _, it in self.views), "a view has inputs without the grant")
        self.run("controlplane", "user", "change", "board", "--role", "dashboard", "--grant", "trace.payloads")
        until(lambda: "order-of-maria" in json.dumps(self.view("approvals")), "the inputs")
        expect(not any(b"4111 1111 1111 1111" in it for _, it in self.views), "a view has a card number")
        until(lambda: "board" in self.run("controlplane", "access-log"), "the read in the access log")
        expect({on.split(".")[3] for on, _ in self.views} == {"board"}, "the dashboard receives others' views")

    def restarts(self) -> None:
        self.stop_up()
        self.shop.publish("while-down", ECHO, {"message": "hello"})
        self.server.kill()
        self.processes.wait(self.server, 60)
        self.start_server()
        self.start_up()
        self.expect_outcomes(("while-down", "done"))
        expect(self.view("approvals")["total"] == 2, "the dashboard has not recovered")

    def backlog(self) -> None:
        import nats

        def publish(number: int) -> bool:
            try:
                return self.shop.store("cp.inbox.demo.billing", json.dumps({"id": str(number)}).encode()) > 0
            except nats.js.errors.ServiceUnavailableError:
                return False

        for number in range(BACKLOG):
            until(partial(publish, number), "room in the inbox")
        log = self.root / ".control-plane/logs/intake.log"
        until(lambda: "acknowledge earlier refusals" in log.read_text(), "the broker's limit")
        self.expect_outcomes(*((str(it), "refused") for it in range(BACKLOG)))

    def unread(self) -> int:
        api = self.shop.nats.jetstream(prefix="cp.js")
        return int(self.wait(api.consumer_info("CP_OUTCOMES_demo", "billing")).num_pending)

    def erasure(self) -> None:
        self.shop.publish("to-erase", ECHO, {"message": "hello"})
        until(lambda: self.unread() == 1, "the outcome")
        [item] = until(lambda: [it for it in self.view("executions")["items"] if it["text"] == "to-erase"], "the view")
        self.shop.publish("to-keep", ECHO, {"message": "hello"})
        until(lambda: self.unread() == 2, "the second outcome")
        self.run("controlplane", "erasure", "request", "case-1", item["executionId"], "--reason", "test", "--yes")
        until(lambda: "to-erase" not in json.dumps(self.view("executions")), "the erasure")
        until(lambda: self.unread() == 1, "the deletion of the outcome")
        self.expect_outcomes(("to-keep", "done"))

    def revocation(self) -> None:
        self.shop.publish("unread", ECHO, {"message": "hello"})
        until(lambda: self.unread() == 1, "the outcome")
        self.run("controlplane", "user", "revoke", "billing")
        until(lambda: self.unread() == 0, "the deletion of the outcome")
        self.run("controlplane", "user", "revoke", "board")
        until(lambda: self.views[-1][0] == "cp.view.demo.board.error", "the end of the views")
        seen = len(self.views)
        self.shop.publish("after", ECHO, {"message": "hello"}, "shipping")
        self.expect_outcomes(("after", "done"), principal="shipping")
        expect(not self.shop.fetch() and len(self.views) == seen, "a revoked principal receives messages")
        self.stop_up()
        self.run("nats-server", "-c", "nats.conf", "-t")
        # The server has not been reloaded, so it still accepts the name.
        self.shop.publish("stolen", ECHO, {"message": "hello"})
        file = ("--principals", ".control-plane/principals.json", "--workspace", "demo")
        self.run("controlplane", "user", "add", "billing", "--type", "service", "--role", "agent", *file)
        self.start_up("--dashboard", "board", "--storage", "storage")
        refusals = ("controlplane", "--json", "inbox", "refused", "--after", str(BACKLOG))
        until(lambda: "revoked" in self.run(*refusals), "the refusal")
        expect(not self.command("execution", "list", "--search", "stolen")["items"], "a revoked name's event ran")
        principals = (self.root / ".control-plane/principals.json").read_text()
        expect('"board"' not in principals, "an option has undone a revocation")

    def refusal(self, *command: str) -> str:
        process = self.spawn("refusal", list(command))
        expect(self.processes.wait(process, 60) != 0, f"{command} has succeeded", self.output("refusal"))
        return self.output("refusal")

    def change_store(self, change: Callable[[Path], object]) -> None:
        self.server.terminate()
        self.processes.wait(self.server, 60)
        change(self.root / "store/jetstream/CONTROL_PLANE")
        self.start_server()

    def expect_service(self, name: str, password: str | None) -> None:
        """Starts `up`, and checks that the publisher, the approver and a worker can continue."""
        self.start_up()
        self.shop.publish(name, ECHO, {"message": "hello"}, "shipping")
        until(lambda: name in [it for it, _ in kinds(self.shop.fetch("shipping"))], f"the outcome of {name}")
        self.run("controlplane", "execution", "list", "--as", "ann")
        if password:
            self.connect("worker", password).close()
        self.stop_up()

    def recovery(self) -> None:
        data = self.root / ".control-plane"
        server = ("--nats-url", self.env["NATS_URL"], "--nats-include", "control-plane")
        restore = ("controlplane", "restore", "storage")
        said = self.refusal(*restore, "--data", "beside")
        expect("is running" in said, "a restore joins a running control plane", said)
        self.stop_up()
        said = self.refusal(*UP, *server, "--data", "second")
        expect("another control plane" in said, "a second control plane takes the server", said)
        password = (data / "secrets/worker.password").read_text()
        shutil.copy(data / "secrets/checkpoints.pem", self.root)

        self.change_store(lambda it: shutil.copytree(it, self.root / "older"))
        shutil.rmtree(data)
        said = self.run(*restore, "--checkpoint-key", "checkpoints.pem")
        expect("still has the log" in said, "the log was replaced", said)
        self.expect_service("without-directory", password)

        self.change_store(shutil.rmtree)
        said = self.refusal(*UP)
        expect("does not have this control plane's log" in said, "`up` starts an empty log", said)
        self.change_store((self.root / "older").rename)
        said = self.refusal(*restore, "--data", "beside")
        expect("would replace" in said, "an older store counts as the whole log", said)

        self.change_store(shutil.rmtree)
        shutil.rmtree(data)
        self.run(*restore, "--checkpoint-key", "checkpoints.pem")
        self.expect_service("without-both", password)

        # Without a backup, the log's users remain.
        shutil.rmtree(data)
        (self.root / "control-plane/accounts.conf").unlink()
        self.start_up(*server, ready="accounts.conf")
        self.server.send_signal(signal.SIGHUP)
        self.processes.until(self.up, self.root / "up.log", "Ctrl-C")
        self.server.send_signal(signal.SIGHUP)
        self.stop_up()
        self.expect_service("without-backup", None)

    def restore(self) -> None:
        (self.root / "controlplane.yaml").unlink()
        data = self.root / "original"
        self.start_up("--data", "original", "--storage", "backups", "--publisher", "billing")
        names = ("worker", "demo.billing")
        passwords = {it: (data / f"secrets/{it}.password").read_text() for it in names}
        url = json.loads((data / "context.json").read_text())["natsUrl"]
        billing = self.connect("demo.billing", passwords["demo.billing"], url)
        billing.publish("read", ECHO, {"message": "hello"})
        billing.outcomes(1)
        billing.publish("unread", ECHO, {"message": "hello"})
        until(lambda: billing.fetch(ack=False), "the outcome")
        billing.close()
        self.run("controlplane", "--context", "original/context.json", "backup", "full")
        self.stop_up()
        shutil.copy(data / "secrets/checkpoints.pem", self.root)
        shutil.rmtree(data)
        for file in (it for folder in ("backups", "full") for it in (self.root / folder).rglob("*") if it.is_file()):
            expect(not any(it.encode() in file.read_bytes() for it in passwords.values()), f"{file} has a password")
        said = self.run("controlplane", "restore", "full", "--data", "keyless")
        expect("new broker passwords" in said, "a restore without the key does not report new passwords", said)

        for source in ("full", "backups"):
            data = self.root / f"from-{source}"
            self.run("controlplane", "restore", source, "--data", data.name, "--checkpoint-key", "checkpoints.pem")
            self.start_up("--data", data.name)
            self.connect("worker", passwords["worker"], url).close()
            billing = self.connect("demo.billing", passwords["demo.billing"], url)
            until(partial(receives, billing, ("unread", "done")), "the unread outcome")
            billing.close()
            self.stop_up()

    def cluster(self) -> None:
        ports = [(free_port(), free_port()) for _ in range(3)]
        routes = ", ".join(f'"nats://127.0.0.1:{it}"' for _, it in ports)
        url = f"nats://127.0.0.1:{ports[0][0]}"

        def configure(include: str) -> None:
            for number, (client, route) in enumerate(ports):
                (self.root / f"n{number}.conf").write_text(
                    f"server_name: n{number}\nlisten: 127.0.0.1:{client}\njetstream {{ store_dir: n{number} }}\n"
                    f"cluster {{ name: shop, listen: 127.0.0.1:{route}, routes: [{routes}] }}\n"
                    f"accounts {{\n{include}\nSHOP {{ users: [{{ user: shop, password: shop }}] }}\n}}\n"
                )

        configure("")
        servers = [self.spawn(f"n{it}", ["nats-server", "-c", f"n{it}.conf"], "Server is ready") for it in range(3)]
        until(lambda: "metadata leader" in self.output("n0"), "the cluster's leader")
        self.start_up("--data", "clustered", "--nats-url", url, "--nats-include", "included", ready="accounts.conf")
        configure('include "included/accounts.conf"')
        for server in servers:
            server.send_signal(signal.SIGHUP)
        self.processes.until(self.up, self.root / "up.log", "Ctrl-C")
        self.stop_up()
        for name in ("CONTROL_PLANE_CATALOGUE", "CONTROL_PLANE_INBOX_demo", "CP_OUTCOMES_demo"):
            copies = list(self.root.glob(f"n?/jetstream/CONTROL_PLANE/streams/{name}"))
            expect(len(copies) == len(servers), f"{name} has {len(copies)} replicas")
