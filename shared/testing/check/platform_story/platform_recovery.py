"""A joined control plane, when its data directory or its log is lost or moved."""

import json
import shutil
import signal
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness import expect
from network import free_port
from platform_joined import ECHO, UP, Joined, refund
from platform_site import Client, Parts, kinds, until

LOST = "events that the server has lost"


def receives(client: Client, outcome: tuple[str, str], principal: str = "billing") -> bool:
    return outcome in kinds(client.fetch(principal))


class Recovery(Joined):
    def parts(self) -> Parts:
        return [
            ("the control plane joins the server", partial(self.join, "--storage", "storage")),
            ("it recovers its data directory, its log, or both", self.recovery),
            ("no call is repeated from an older copy of the store", self.older_store),
            ("a store that is lost while `up` runs is reported", self.lost_store),
            ("a restore moves the log out of the server, and back", self.move),
            ("without a backup, the log's users remain", self.take_over),
            ("a restore keeps passwords and unread outcomes", self.restore),
            ("continuing after a loss of backed-up events raises an incident", self.lost_events),
            ("on a cluster, every stream has three replicas", self.cluster),
        ]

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
        accounts = (self.root / "control-plane/accounts.conf").read_text()
        said = self.refusal(*restore, "--data", "beside")
        expect((self.root / "control-plane/accounts.conf").read_text() == accounts, "a refused restore wrote files")
        replace = ("controlplane", "broker-config", "--include", "control-plane", "--passwords", "other")
        expect("other passwords" in self.refusal(*replace), "`broker-config` replaces another's accounts")
        expect("running" in said, "a restore joins a running control plane", said)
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

    def older_store(self) -> None:
        self.start_up()
        self.run("controlplane", "hold", "lift", "--restore", "--yes")
        self.stop_up()
        self.shop.publish("forgotten", "bank/stamp", {}, "shipping")
        self.change_store(lambda it: shutil.copytree(it, self.root / "older"))
        self.start_up()
        until(partial(receives, self.shop, ("forgotten", "failed"), "shipping"), "the outcome")
        [found] = self.command("execution", "list", "--search", "forgotten")["items"]
        # A payment waits for the backup.
        self.shop.publish("paid", "bank/refund", refund("7", 100), "shipping")
        until(partial(receives, self.shop, ("paid", "done"), "shipping"), "the payment")
        stamps = (self.root / "bank/stamps.txt").read_text()

        def revert(store: Path) -> None:
            shutil.rmtree(store)
            (self.root / "older").rename(store)

        # The services must stop by themselves, as they do without `up`.
        self.up.send_signal(signal.SIGSTOP)
        try:
            self.change_store(revert)
            self.processes.until(self.up, self.root / ".control-plane/logs/intake.log", "has lost its newest events")
        finally:
            self.up.send_signal(signal.SIGCONT)
        expect(self.processes.wait(self.up, 60) != 0, "`up` has succeeded", self.output("up"))
        expect(LOST in self.output("up"), "`up` does not report the older log", self.output("up"))
        expect((self.root / "bank/stamps.txt").read_text() == stamps, "the call was repeated")
        for file in self.root.glob(".control-plane/read-model.*"):
            file.unlink()
        expect(LOST in self.refusal(*UP), "`up` starts on an older log")
        self.change_store(shutil.rmtree)
        shutil.rmtree(self.root / ".control-plane")
        self.run("controlplane", "restore", "storage", "--checkpoint-key", "checkpoints.pem")
        self.start_up()
        self.run("controlplane", "execution", "get", found["executionId"])

    def lost_store(self) -> None:
        self.change_store(lambda it: it.rename(self.root / "moved"))
        self.processes.until(self.up, self.root / "up.log", "does not have this control plane's log")
        said = self.refusal("controlplane", "backup", "--status")
        expect("is missing" in said and "according to" not in said, "the backup of a missing log is current", said)
        until(lambda: "controlplane doctor" in self.view("error")["detail"], "the dashboard to learn of it")
        self.stop_up()
        self.change_store((self.root / "moved").rename)

    def move(self) -> None:
        restore = ("controlplane", "restore", "storage", "--checkpoint-key", "checkpoints.pem")
        said = self.run(*restore, "--data", "left", "--nats-include", "off")
        expect("remain in the server's inbox" in said, "the restore does not mention queued intents", said)
        self.start_up("--data", "left")
        url = json.loads((self.root / "left/context.json").read_text())["natsUrl"]
        expect(url != self.env["NATS_URL"], "the restored control plane still uses the server")
        self.stop_up()

        self.change_store(shutil.rmtree)
        shutil.rmtree(self.root / ".control-plane")
        server = ("--nats-url", self.env["NATS_URL"], "--nats-include", "control-plane")
        restoring = self.spawn("restore", [*restore, *server], "accounts.conf")
        self.server.send_signal(signal.SIGHUP)
        expect(self.processes.wait(restoring, 120) == 0, "the restore has failed", self.output("restore"))
        self.expect_service("returned", None)

    def take_over(self) -> None:
        server = ("--nats-url", self.env["NATS_URL"], "--nats-include", "control-plane")
        shutil.rmtree(self.root / ".control-plane")
        (self.root / "control-plane/accounts.conf").unlink()
        self.start_up(*server, ready="accounts.conf")
        self.server.send_signal(signal.SIGHUP)
        self.processes.until(self.up, self.root / "up.log", "Ctrl-C")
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

    def lost_events(self) -> None:
        data = self.root / "from-backups"
        command = ("--context", str(data / "context.json"))
        shutil.copytree(data / "broker/data", self.root / "before")
        self.start_up("--data", data.name)
        draft = ("--draft", str(data / "examples/hello.json"))
        lost = self.command(*command, "intent", "submit", "Say hello", *draft)["executionId"]
        self.stop_up()
        shutil.rmtree(data / "broker/data")
        (self.root / "before").rename(data / "broker/data")
        for file in data.glob("read-model.*"):
            file.unlink()
        self.start_up("--data", data.name)
        [incident] = until(lambda: self.command(*command, "incident", "list")["items"], "the incident")
        is_named = incident["code"] == "EVENTS_LOST" and lost in incident["cause"]
        expect(is_named, "the incident does not name the lost execution", json.dumps(incident))
        until(lambda: self.command(*command, "status")["backup"]["state"] == "well", "the backup to resume")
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
