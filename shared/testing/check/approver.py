"""Votes on pending approvals over the HTTP API, as the `approver` identity of `controlplane up`."""

import json
import urllib.request
from pathlib import Path
from typing import Any


class Approver:
    def __init__(self, root: Path) -> None:
        context = json.loads((root / ".control-plane" / "context.json").read_text())
        self.url = context["url"]
        self.token = context["identities"]["approver"]["token"]
        # The list lags behind the log, so it can still contain an approval that was already voted on.
        self.voted: set[tuple[str, str]] = set()

    def pending(self) -> list[dict[str, Any]]:
        items = self.request("approval.list", {"limit": 100})["items"]
        return [it for it in items if (it["executionId"], it["approval"]["blockId"]) not in self.voted]

    def vote(self, item: dict[str, Any], rejection: str | None = None) -> None:
        """Approves, or rejects with the given reason."""
        vote = {name: item[name] for name in ("executionId", "stepId")}
        vote |= {name: item["approval"][name] for name in ("blockId", "planHash", "inputsDigest")}
        if rejection is None:
            self.request("execution.approve", vote)
        else:
            self.request("execution.reject", vote | {"reason": rejection})
        self.voted.add((vote["executionId"], vote["blockId"]))

    def correct(self, item: dict[str, Any], inputs: dict[str, Any]) -> None:
        step = {name: item[name] for name in ("executionId", "stepId")}
        self.request("execution.correct", step | {"inputs": inputs, "reason": "the inputs are wrong"})

    def request(self, operation: str, body: dict[str, Any]) -> Any:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"{self.url}/v1/{operation}", json.dumps(body).encode(), headers)
        with urllib.request.urlopen(request, timeout=60) as response:
            return json.load(response)
