"""A temporary control plane with the shipped policy, and clients for its host, agent and approver."""

import asyncio
import json
import logging
import signal
import subprocess
import threading
import uuid
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import httpx
from control_plane.worker import Call, Output, Worker

Json = dict[str, Any]

AGENT = "desktop-agent"
SCOPES = ("site", "recipient", "folder")
ENDS = ("controlPlane.execution.completed", "controlPlane.execution.failed", "controlPlane.plan.rejected")


class InvalidCall(Exception):
    """The call names no tool, or its arguments do not match the tool's schema."""


class Plane:
    def __init__(self, binary: Path, folder: Path) -> None:
        self.binary = binary
        self.folder = folder
        self.context: Json = json.loads((folder / "data" / "context.json").read_text())
        self.http = httpx.Client(base_url=self.context["url"], timeout=120, trust_env=False)
        self.extends_votes = False

    def command(self, *words: str) -> list[str]:
        return [str(self.binary), "--context", "data/context.json", *words]

    def cli(self, *words: str) -> str:
        command = self.command(*words)
        return subprocess.run(command, cwd=self.folder, stdout=subprocess.PIPE, text=True, check=True).stdout

    def install(self, manifest: Json) -> None:
        (self.folder / "manifest.json").write_text(json.dumps(manifest))
        self.cli("skill", "sign", "manifest.json", "--out", "signed.json")
        self.cli("skill", "install", "signed.json")

    def serve(self, manifests: list[Json], handler: Callable[[Call], Output]) -> None:
        """Starts a worker for these skills. It runs until the process exits."""
        password = (self.folder / "data" / "secrets" / "worker.password").read_text().strip()

        async def work() -> None:
            worker = Worker(manifests=manifests, url=self.context["natsUrl"], password=password)
            for manifest in manifests:
                for action in manifest["metadata"]["actions"]:
                    worker.action(f"{manifest['skill']['key']}/{action}")(handler)
            await worker.serve(asyncio.Event())

        logging.disable(logging.ERROR)  # The worker would report the broker's shutdown.
        threading.Thread(target=asyncio.run, args=(work(),), daemon=True).start()

    def ask(self, identity: str, operation: str, body: Json) -> Json:
        headers = bearer(self.context["identities"][identity]["token"])
        response = self.http.post(f"/v1/{operation}", json=body, headers=headers)
        if response.is_error:
            raise RuntimeError(f"{operation}: {response.text}")
        output: Json = response.json()
        return output

    def open_task(self, request: str, steps: list[Json] | None) -> str:
        declared = {} if steps is None else {"steps": steps}
        return str(self.ask("agent-host", "task.open", {"agentId": AGENT, "request": request} | declared)["token"])

    def call(self, token: str, tool: str, arguments: Json, approves: bool) -> str | None:
        """Calls a tool over MCP and waits for the result. Returns the reason for its approval request, if any."""
        params = {"name": tool, "arguments": arguments | {"_callId": uuid.uuid4().hex}}
        request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
        headers = bearer(token) | {"Accept": "application/json, text/event-stream"}
        response = self.http.post("/mcp?wait=0", json=request, headers=headers).raise_for_status().json()
        execution = response.get("result", {}).get("_meta", {}).get("control-plane/execution")
        if execution is None:
            raise InvalidCall(f"{tool}: {response}")
        return self.follow(execution["id"], approves) if execution["status"] == "pending" else None

    def follow(self, execution: str, approves: bool) -> str | None:
        reason = None
        headers = bearer(self.context["identities"]["approver"]["token"]) | {"Accept": "text/event-stream"}
        with self.http.stream("GET", f"/v1/executions/{execution}/events", headers=headers) as feed:
            for line in feed.raise_for_status().iter_lines():
                event = json.loads(line.removeprefix("data:")) if line.startswith("data:") else {}
                if event.get("type") == "controlPlane.execution.step.blocked":
                    reason = str(event["data"]["reason"])
                    self.vote(event["data"], approves)
                elif event.get("type") in ENDS:
                    return reason
        raise RuntimeError(f"the feed of execution {execution} ended early")

    def vote(self, request: Json, approves: bool) -> None:
        vote = {field: request[field] for field in ("executionId", "stepId", "blockId", "planHash", "inputsDigest")}
        if not approves:
            self.ask("approver", "execution.reject", vote | {"reason": "the user did not ask for this"})
            return
        for scope in SCOPES if self.extends_votes else ():
            with suppress(RuntimeError):  # The call has no such scope.
                self.ask("approver", "execution.approve", vote | {"standing": {"scope": scope}})
                return
        self.ask("approver", "execution.approve", vote)


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


@contextmanager
def start(binary: Path, folder: Path) -> Iterator[Plane]:
    command = [str(binary), "--json", "up", "--data", "data", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as up:
        try:
            if up.stdout is None or not any('"natsUrl"' in line for line in up.stdout):
                raise RuntimeError("`controlplane up` did not start")
            yield Plane(binary, folder)
        finally:
            up.send_signal(signal.SIGINT)
