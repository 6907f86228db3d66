"""A control plane with a channel of each kind, and the stand-in for their providers."""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import senders
from console import BANK
from harness import expect
from playbooks import PLAYBOOKS
from receivers import buttons
from senders import Delivery, Json
from stand_in import WITHIN_S, StandIn
from tools import Check

PARTS = Path(__file__).resolve().parent


class ChannelSite(Check):
    def set_up(self) -> None:
        self.pip(PARTS.parent / "slack" / "requirements.txt", PARTS / "requirements.txt")
        sys.path.insert(0, str(self.root / "python"))
        self.remote = StandIn()
        shutil.copy(PARTS / "shop.yaml", self.root)
        manifest = json.loads(json.dumps(BANK))
        manifest["skill"]["entryPoint"] = "caller"
        manifest["metadata"]["playbooks"] = PLAYBOOKS
        files = {
            "bank.skill.json": json.dumps(manifest),
            "controlplane.yaml": (PARTS / "controlplane.yaml").read_text().replace("STAND_IN", self.remote.url),
            "secret": f"\ufeffolder\r\n{senders.SECRET}\r\n",
            "token": senders.TOKEN,
            "drafter.json": json.dumps({"url": self.remote.url, "model": "stand-in"}),
        }
        for name, content in files.items():
            (self.root / name).write_text(content)
        self.env["WEBHOOK_SECRET"] = senders.WEBHOOK_SECRET
        # In a build with failpoints, an age below ten minutes shortens the wait for an erasure.
        self.env["CONTROL_PLANE_LIVE_AGE"] = "9m"
        self.start()

    def start(self) -> None:
        super().start()
        self.url = self.env.pop("CONTROL_PLANE_URL")
        del self.env["CONTROL_PLANE_TOKEN"]

    def kill(self) -> int:
        """Returns the status of a trapped post, which the provider has therefore accepted."""
        self.processes.forget(self.up)
        return 200

    def send(self, delivery: Delivery, status: int = 200) -> str:
        return self.request(f"/channels/{delivery.channel}", delivery.body, delivery.headers, status)

    def request(self, path: str, content: str, headers: dict[str, str], status: int) -> str:
        request = Request(self.url + path, content.encode() or None, headers)
        try:
            response = urlopen(request, timeout=WITHIN_S)
        except HTTPError as error:
            response = error
        with response:
            body = str(response.read().decode())
            expect(response.status == status, f"expected {status} for {path} with {content}", body)
            return body

    def converse(self, delivery: Delivery, *expected: str) -> Json:
        self.send(delivery)
        return self.remote.post(delivery.thread, *expected)

    def ask(self, operation: str, **fields: Any) -> Any:
        return self.command("--as", "admin", "ask", operation, json.dumps(fields))

    def executions(self, text: str) -> list[Json]:
        """Returns the executions whose message contains a text, including all that were acknowledged so far."""
        draft = json.dumps({"steps": [{"id": "say", "uses": "core.echo/echo", "with": {}}]})
        position = self.command("intent", "submit", "Marker", "--draft", draft)["position"]
        return [it for it in self.ask("execution.list", limit=100, atLeast=position)["items"] if text in it["text"]]

    def execution(self, text: str) -> Json:
        found = self.executions(text)
        expect(len(found) == 1, f"expected one execution for `{text}`", str(found))
        return found[0]

    def click(self, order: str, action: str) -> Json:
        card = self.remote.post(order, '"action_id": "approve"')
        return {"type": "block_actions", "team": {"id": "T1"}, "user": {"id": "U2"}, "actions": [buttons(card)[action]]}

    def doctor(self) -> str:
        done = subprocess.run(["controlplane", "doctor"], cwd=self.root, env=self.env, capture_output=True, text=True,
                              timeout=WITHIN_S, check=False)  # fmt: skip
        return done.stdout
