"""Follows the tutorial, while the platform's own traffic continues."""

import re
import shlex
from functools import partial

from harness import ROOT, blocks_of, expect, missing_of
from platform_site import Parts, Site, until

PAGE = ROOT / "shared/docs/start/platform.md"
COMMANDS_MAX = 6


def fenced(kind: str) -> str:
    [body] = re.findall(rf"^```{kind}\n(.*?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL)
    return str(body)


def patched(text: str) -> str:
    """Applies the page's diff."""
    for hunk in fenced("diff").split("@@\n"):
        lines = hunk.splitlines(keepends=True)
        before = "".join(it[1:] for it in lines if it[0] != "+")
        expect(before in text, "the diff does not match `nats.conf`", before)
        text = text.replace(before, "".join(it[1:] for it in lines))
    return text


class Tutorial(Site):
    def parts(self) -> Parts:
        return [
            ("the platform runs without us", self.start_platform),
            ("the tutorial's commands work", self.follow),
            ("the platform's own traffic is undisturbed", self.check_platform),
        ]

    def start_platform(self) -> None:
        self.start_server()
        self.shop = self.connect("shop")
        self.wait(self.shop.nats.jetstream().add_stream(name="ORDERS", subjects=["orders.>"]))
        self.ops = self.connect("ops")
        self.orders = self.ops.subscribe("orders.>")
        self.shop.store("orders.placed", b"before")

    def follow(self) -> None:
        expect(fenced("yaml") == (self.root / "controlplane.yaml").read_text(), "the page shows another project file")
        blocks = blocks_of(PAGE)
        lines = [line for _, commands, _ in blocks for line in commands.splitlines()]
        expect(len(lines) == len(blocks) <= COMMANDS_MAX, f"the tutorial has {len(lines)} commands")
        up, reload, dashboard, refund, approve, replay = (
            shlex.split(it.replace("127.0.0.1:4222", self.address)) for it in lines
        )
        running = self.spawn("up", [*up, "--listen", "127.0.0.1:0"], "accounts.conf")
        self.config.write_text(patched(self.config.read_text()))
        self.run(*reload)
        self.processes.until(running, self.root / "up.log", "Ctrl-C")
        self.spawn("dashboard", dashboard, "executions")
        service = self.spawn("refund", refund, "waiting")
        until(lambda: "Waiting for ann" in self.output("dashboard"), "the dashboard to show the approval")
        payments = self.root / "bank/payments.txt"
        expect(not payments.exists(), "the refund was paid without approval")
        # Without a terminal, the command needs the call and the answer.
        [waiting] = self.command("execution", "list")["items"]
        self.run(*approve, waiting["executionId"], "--yes")
        expect(self.processes.wait(service, 60) == 0, "the service failed", self.output("refund"))
        expect(payments.read_text() == "A-1001 24000 EUR\n", "the refund was not paid once", payments.read_text())
        (self.root / "replay.log").write_text(self.run(*replay))
        with_output = [it for it in blocks if it[2]]
        for name, (place, _, wanted) in zip(("dashboard", "refund", "replay"), with_output, strict=True):
            until(partial(self.has_printed, name, wanted), f"the output of {place}, after:\n{self.output(name)}")

    def has_printed(self, name: str, wanted: list[str]) -> bool:
        return missing_of(wanted, self.output(name)) is None

    def check_platform(self) -> None:
        expect(self.shop.store("orders.placed", b"after") == 2, "the platform's stream has changed")
        until(lambda: [it for _, it in self.orders] == [b"before", b"after"], "the platform's own import")
        streams = [it.config.name for it in self.wait(self.shop.nats.jetstream().streams_info())]
        expect(streams == ["ORDERS"], f"the platform's account has the streams {streams}")
        reconnections = [it.nats.stats["reconnects"] for it in (self.shop, self.ops)]
        expect(reconnections == [0, 0], "the platform's clients were disconnected")
