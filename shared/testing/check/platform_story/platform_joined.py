"""The example platform, after `up` has joined its server."""

import json
import signal
from typing import Any

from harness import expect
from platform_site import Json, Site, kinds, until
from platform_tutorial import patched

ECHO = "core.echo/echo"
UP = ("controlplane", "up", "--yes", "--listen", "127.0.0.1:0")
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

@skill.action(effect="write", risk="low")
def book(account: str) -> str:
    if not Path(account).exists():
        raise RuntimeError("no such account")
    return "booked"

# A write would wait for the backup.
@skill.action(effect="read", risk="low")
def stamp() -> str:
    with Path("stamps.txt").open("a") as stamps:
        stamps.write("stamp\\n")
    raise RuntimeError("the SDK remembers only a call that has succeeded")
"""


def refund(order: str, cents: int = 24000) -> Json:
    return {"order": order, "cents": cents, "currency": "EUR"}


class Joined(Site):
    def start_up(self, *options: str, ready: str = "Ctrl-C") -> None:
        self.up = self.spawn("up", [*UP, *options], ready)

    def stop_up(self) -> None:
        self.up.terminate()
        self.processes.wait(self.up, 60)

    def join(self, *options: str) -> None:
        project = self.root / "controlplane.yaml"
        rules = "rules:\n  - deny: bank/close\n  - allow: [bank/bounce, bank/mail, bank/book, bank/stamp]"
        project.write_text(project.read_text().replace("rules:", rules))
        worker = self.root / "bank/skill.py"
        worker.write_text(worker.read_text().replace("if __name__", f"{MORE_ACTIONS}\nif __name__"))
        self.start_server()
        server = ("--nats-url", self.env["NATS_URL"], "--nats-include", "control-plane")
        services = ("--publisher", "billing", "--publisher", "shipping", "--dashboard", "board")
        self.start_up(*server, *services, *options, ready="accounts.conf")
        billing = 'include "control-plane/demo.billing.conf"'
        both = f'{billing}\n    include "control-plane/demo.shipping.conf"'
        self.config.write_text(patched(self.config.read_text()).replace(billing, both))
        self.server.send_signal(signal.SIGHUP)
        self.processes.until(self.up, self.root / "up.log", "Ctrl-C")
        self.shop = self.connect("shop")
        self.ops = self.connect("ops")
        self.views = self.ops.subscribe("cp.view.>")

    def refusal(self, *command: str) -> str:
        process = self.spawn("refusal", list(command))
        expect(self.processes.wait(process, 60) != 0, f"{command} has succeeded", self.output("refusal"))
        return self.output("refusal")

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
