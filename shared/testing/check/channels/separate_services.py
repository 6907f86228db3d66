"""The stories in which channels run in gateways or a bridge, apart from `up`."""

import json
import re
import subprocess
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlencode

import senders
from channel_site import ChannelSite
from harness import expect
from senders import Json, mention, telegram, webhook
from stand_in import WITHIN_S


class SeparateServices(ChannelSite):
    def shared(self) -> None:
        def write(path: Path, sender: int) -> None:
            channel = {"kind": "telegram", "secret": "${SECRET}", "token": "${TOKEN}", "apiUrl": self.remote.url,
                       "users": {sender: "requester"}, "commands": [{"match": "say {it}", "call": "core.echo/echo"}]}
            path.with_suffix(".new").write_text(json.dumps({"channels": {"telegram": channel}}))
            path.with_suffix(".new").replace(path)

        def apply(sender: int) -> None:
            write(self.root / "applied.yaml", sender)
            self.run("controlplane", "apply", "--project", "applied.yaml", "--key", "publisher.pem", "--trust", "--yes")

        self.processes.close()
        self.root /= "shared"
        self.root.mkdir()
        self.env |= {"SECRET": senders.SECRET, "TOKEN": senders.TOKEN}
        self.start()
        apply(1)
        self.check_token()
        write(self.root / "served.yaml", 1)
        log = self.root / "bridge.log"
        command = ["controlplane", "bridge", "project", "--project", "served.yaml", "--channels", "127.0.0.1:0"]
        bridge = self.processes.start(command, log, cwd=self.root, env=self.env)
        self.processes.until(bridge, log, "/channels/telegram")
        self.url = re.findall(r"(\S+)/channels/telegram", log.read_text())[0]
        self.converse(telegram("say one"), "it: one")
        apply(2)
        self.processes.until(bridge, log, "paused")
        self.send(telegram("say two"), 503)
        starts = log.read_text().count("/channels/telegram")
        write(self.root / "served.yaml", 2)
        self.processes.until(bridge, log, "/channels/telegram", starts + 1)
        self.converse(telegram("say two"), "not linked")
        self.converse(telegram("say two", 2), "it: two")
        self.unreported = telegram("unreported words", 2)
        with self.remote.changed:
            self.send(self.unreported)
            self.processes.forget(bridge)

    def check_token(self) -> None:
        """A channel's token acts only for the people that it links."""
        token = (self.root / ".control-plane-private" / "channel-telegram.token").read_text().strip()
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        for person, status in (("requester", 201), ("submitter", 403), ("somebody", 403)):
            intent = json.dumps({"workspaceId": "demo", "actorId": person, "text": "Hello"})
            self.request("/v1/intent.submit", intent, headers, status)

    def gateway(
        self, name: str, project: str = "served.yaml", ready: str = "/channels/telegram", **variables: str
    ) -> tuple[subprocess.Popen[bytes], str]:
        data = self.root / ".control-plane"
        context = json.loads((data / "context.json").read_text())
        address, log = self.root / f"{name}.address", self.root / f"{name}.log"
        command = [
            "controlplane", "service", "gateway", "--listen=0", f"--address-file={address}", f"--project={project}",
            f"--url={context['url']}", f"--nats-url={context['natsUrl']}", f"--workspace={context['workspace']}",
            f"--nats-password-file={data}/secrets/gateway.password", f"--session-key-file={data}/secrets/sessions.key",
        ]  # fmt: skip
        gateway = self.processes.start(command, log, cwd=self.root, env=self.env | variables)
        self.processes.until(gateway, log, ready)
        self.processes.until(gateway, log, "the gateway is running")
        return gateway, f"http://{address.read_text().strip()}"

    def returning_channel(self) -> None:
        """A channel that is added again is a new principal, which cannot read its predecessor's requests."""
        command = {"match": "invoice.sent", "call": "core.echo/echo", "key": "{data.invoice}", "reply": False}
        billing = {"kind": "webhook", "secret": "${WEBHOOK_SECRET}", "commands": [command]}

        def apply(channels: Json) -> None:
            (self.root / "served.yaml").write_text(json.dumps({"channels": channels}))
            self.run("controlplane", "apply", "--project", "served.yaml", "--key", "publisher.pem", "--trust", "--yes")

        self.processes.close()
        self.root /= "returning"
        self.root.mkdir()
        self.start()
        apply({"billing": billing})
        gateway, self.url = self.gateway("before", ready="/channels/billing")
        self.send(webhook("invoice.sent", invoice="R-1"))
        self.processes.forget(gateway)
        apply({})
        apply({"billing": billing})
        _, self.url = self.gateway("after", ready="/channels/billing")
        detail = self.send(webhook("invoice.sent", invoice="R-1"), 409)
        expect("removed and added" in detail, "the conflict is not explained", detail)

    def replicas(self) -> None:
        for token in (self.root / ".control-plane-private").glob("*.token"):
            token.unlink()
        first, self.url = self.gateway("first")
        self.remote.post(self.unreported.thread, "not understood")
        # This gateway therefore has the turn to report.
        self.converse(telegram("unknown words", 2), "not understood")
        _, other = self.gateway("second")
        deliveries = [telegram(f"unknown {number}", 2) for number in range(3)]
        self.converse(deliveries[0], "not understood")
        self.url = other
        self.converse(deliveries[1], "not understood")
        self.processes.forget(first)
        self.converse(telegram("say three", 2), "it: three")
        self.converse(deliveries[2], "not understood")
        for delivery in deliveries:
            statuses = self.remote.matching(delivery.thread, "not understood")
            posts = [it for it in statuses if "repetition" not in str(it)]
            expect(len(posts) == 1, "a status was posted twice", str(posts))

    def outdated_replica(self) -> None:
        (self.root / "outdated.yaml").write_text("{}")
        gateway, url = self.gateway("outdated", "outdated.yaml", "paused")
        current, self.url = self.url, url
        self.send(telegram("say four", 2), 503)
        self.send(replace(telegram("say four", 2), channel="other"), 404)
        self.url = current
        problems = json.dumps(self.command("status")["channels"])
        expect("`outdated.yaml` does not have the applied version" in problems, "it is not reported", problems)
        gateway.terminate()
        self.processes.wait(gateway, WITHIN_S)

    def wrong_secret(self) -> None:
        gateway, _ = self.gateway("mistaken", SECRET="another secret")
        problems = json.dumps(self.command("status")["channels"])
        expect("different secrets for `telegram`" in problems, "it is not reported", problems)
        gateway.terminate()
        self.processes.wait(gateway, WITHIN_S)

    def shared_rate(self) -> None:
        gateway, other = self.gateway("fourth")
        urls = [self.url, other]
        # Neither replica receives more than the limit of 30.
        for number in range(40):
            self.url = urls[number % 2]
            self.send(telegram("help", 2))
        logs = "".join((self.root / f"{it}.log").read_text() for it in ("second", "fourth"))
        expect("has exceeded the rate limit" in logs, "each replica has its own limit", logs)
        gateway.terminate()
        self.processes.wait(gateway, WITHIN_S)

    def notifier(self) -> subprocess.Popen[bytes]:
        data = self.root / ".control-plane"
        context = json.loads((data / "context.json").read_text())
        settings = {"NATS_URL": context["natsUrl"], "NATS_USER": "notifier", "LISTEN": "127.0.0.1:0",
                    "NATS_PASSWORD_FILE": f"{data}/secrets/notifier.password", "STREAMS": str(context["streams"]),
                    "DURABILITY": "process", "PROJECT": "served.yaml", "WORKSPACE": context["workspace"]}  # fmt: skip
        variables = {f"CONTROL_PLANE_{name}": it for name, it in settings.items()}
        log = self.root / "notifier.log"
        notifier = self.processes.start(["controlplane", "service", "notifier"], log, cwd=self.root,
                                        env=self.env | variables)  # fmt: skip
        self.processes.until(notifier, log, "running")
        return notifier

    def shared_approvals(self) -> None:
        def write(name: str, channel: str) -> None:
            file = json.loads((self.root / name).read_text())
            file["channels"]["slack"] = {
                "kind": "slack", "secret": "${SECRET}", "token": "${TOKEN}", "apiUrl": self.remote.url,
                "approvals": channel, "users": {"U1": "requester", "U2": "colleague"},
                "commands": [{"match": "say {it}", "call": "core.echo/echo", "reply": False}],
            }  # fmt: skip
            file |= {"teams": {"desk": ["colleague"]}, "rules": [{"ask": "core.echo/echo", "approvers": ["desk"]}]}
            (self.root / "edit").write_text(json.dumps(file))
            (self.root / "edit").replace(self.root / name)

        def apply(channel: str) -> None:
            write("applied.yaml", channel)
            self.run("controlplane", "apply", "--project", "applied.yaml", "--key", "publisher.pem", "--yes")

        def problems() -> str:
            return json.dumps(self.command("status")["notifications"])

        notifier = self.notifier()
        apply("C7")
        expect(bool(re.search("the notifier on .* has another version", problems())), "it is not reported", problems())
        write("served.yaml", "C7")
        apply("C7")
        expect(problems() == "[]", "an updated copy is still reported", problems())
        # An edit of the copy alone must not redirect the approvals.
        _, self.url = self.gateway("third")
        write("served.yaml", "C6")
        request = mention("say V-1")
        self.converse(request, "waiting for approval")
        self.remote.post("V-1", '"action_id": "approve"', '"channel": "C7"')
        click = self.click("V-1", "approve")
        self.send(senders.slack(urlencode({"payload": json.dumps(click | {"user": {"id": "U9"}})})), 503)
        self.send(senders.slack(urlencode({"payload": json.dumps(click)})))
        self.remote.post("Approved by colleague")
        self.processes.forget(notifier)
