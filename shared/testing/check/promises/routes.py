"""The ways in which a call reaches the control plane. Each saves one path for one person, and waits for no vote."""

import abc
import asyncio
import base64
import hashlib
import itertools
import json
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlencode, urlparse

from deployments import WORKSPACE, Deployment, post
from office_project import AGENT, CHANNEL_SECRET, PEOPLE, Json
from tools import WITHIN_S


class Route(abc.ABC):
    # False if the route runs the tool itself, or if the project file selects the tool.
    selects_tool = True

    def __init__(self, site: Deployment) -> None:
        self.site = site
        self.server = "office"

    @abc.abstractmethod
    def send(self, person: str, path: str) -> None: ...

    def finish(self, person: str, path: str) -> None:
        """Cleans up once the call has its verdict."""
        del person, path

    def save(self, paths: list[str]) -> str:
        """The tool of the routes that run it themselves."""
        with self.site.record.open("a") as record:
            record.writelines(f"{it}\n" for it in paths)
        return "saved"

    def intent(self, path: Any, **step: Any) -> Json:
        call = {"id": "call", "uses": f"{self.server}/save", "with": {"paths": [path]}} | step
        return {"text": "Save a file", "draft": {"steps": [call]}}

    async def call_tool(self, transport: Any, path: str) -> None:
        from mcp import Client

        async with Client(transport) as client:
            await client.call_tool(f"{self.server}__save", {"paths": [path]})


class McpOverStdio(Route):
    def send(self, person: str, path: str) -> None:
        from mcp.client.stdio import StdioServerParameters, stdio_client

        arguments = ["--context", self.site.context(person), "mcp"]
        server = StdioServerParameters(command="controlplane", args=arguments, env=self.site.env)
        asyncio.run(self.call_tool(stdio_client(server), path))


class McpWithToken(Route):
    def token(self, person: str) -> str:
        return self.site.tokens[person]

    def send(self, person: str, path: str) -> None:
        import httpx2
        from mcp.client.streamable_http import streamable_http_client

        async def call(token: str) -> None:
            async with httpx2.AsyncClient(headers={"Authorization": f"Bearer {token}"}, timeout=WITHIN_S) as http:
                await self.call_tool(streamable_http_client(f"{self.site.url}/mcp", http_client=http), path)

        asyncio.run(call(self.token(person)))


class McpWithSignIn(McpWithToken):
    def token(self, person: str) -> str:
        url, callback, verifier = f"{self.site.url}/oauth", "http://localhost/callback", "v" * 43
        client = post(f"{url}/register", {"client_name": "Editor", "redirect_uris": [callback]})["client_id"]
        challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=")
        query = {"response_type": "code", "client_id": client, "redirect_uri": callback, "code_challenge": challenge,
                 "code_challenge_method": "S256"}  # fmt: skip
        signed_in = {"Authorization": f"Bearer {super().token(person)}"}
        consent = post(f"{url}/consent?{urlencode(query)}", {"allow": True}, signed_in)
        [code] = parse_qs(urlparse(consent["redirect"]).query)["code"]
        form = {"grant_type": "authorization_code", "client_id": client, "code": code, "code_verifier": verifier}
        return str(post(f"{url}/token", urlencode(form).encode())["access_token"])


class HostTask(McpWithToken):
    def token(self, person: str) -> str:
        task = {"agentId": AGENT, "request": "Save a file", "endUser": person}
        return str(self.site.api("task.open", task, "host")["token"])


class Hook(Route):
    selects_tool = False

    def event(self, person: str, path: str, name: str, **fields: Any) -> subprocess.CompletedProcess[str]:
        event = {"hook_event_name": name, "session_id": path, "cwd": str(self.site.root), "permission_mode": "default"}
        command = ["controlplane", "--context", self.site.context(person), "hook", "claude-code", "--agent", AGENT]
        return subprocess.run([*command, "--wait", "0"], input=json.dumps(event | fields), env=self.site.env,
                              capture_output=True, text=True, timeout=WITHIN_S, check=False)  # fmt: skip

    def send(self, person: str, path: str) -> None:
        self.event(person, path, "UserPromptSubmit", prompt="Save a file")
        call = {"tool_name": "Write", "tool_input": {"file_path": path, "content": "text"}, "tool_use_id": "1"}
        answer = self.event(person, path, "PreToolUse", **call)
        if answer.returncode == 0 and not answer.stdout:
            self.event(person, path, "PostToolUse", tool_response=self.save([path]), **call)


class InProcess(Route):
    selects_tool = False

    def send(self, person: str, path: str) -> None:
        from control_plane.local import LocalTools

        LocalTools("desk", url=self.site.url, token=self.site.tokens[person], wait=0).govern(self.save)([path])


class HttpIntent(Route):
    def send(self, person: str, path: str) -> None:
        self.site.api("intent.submit", {"workspaceId": WORKSPACE} | self.intent(path), person)


class BatchItem(Route):
    def send(self, person: str, path: str) -> None:
        batch = self.intent({"$item": "/path"}, forEach=[{"path": path}], maxItems=1, maxParallel=1)
        self.site.api("intent.submit", {"workspaceId": WORKSPACE} | batch, person)


class NatsEvent(Route):
    def send(self, person: str, path: str) -> None:
        import nats
        from cloudevents.core.bindings.http import to_structured
        from cloudevents.core.formats.json import JSONFormat
        from cloudevents.core.v1.event import CloudEvent

        attributes = {"id": Path(path).name, "source": "/office", "type": "controlPlane.intent.submit"}
        message = to_structured(CloudEvent(attributes, {"workspaceId": WORKSPACE} | self.intent(path)), JSONFormat())
        user = f"{WORKSPACE}.{person}"
        password = (self.site.passwords / f"{user}.password").read_text().strip()

        async def publish() -> None:
            broker = await nats.connect(self.site.nats_url, user=user, password=password)
            await broker.jetstream(timeout=WITHIN_S).publish(f"cp.inbox.{user}", message.body, headers=message.headers)
            await broker.close()

        asyncio.run(publish())


class Channel(Route):
    selects_tool = False
    numbers = itertools.count(1)

    def send(self, person: str, path: str) -> None:
        number = next(self.numbers)
        message = {"message_id": number, "from": {"id": PEOPLE[person], "is_bot": False},
                   "chat": {"id": number, "type": "private"}, "text": f"save {path}"}  # fmt: skip
        headers = {"X-Telegram-Bot-Api-Secret-Token": CHANNEL_SECRET}
        post(f"{self.site.url}/channels/chat", {"update_id": number, "message": message}, headers)


class Schedule(Route):
    def send(self, person: str, path: str) -> None:
        schedule = {"scheduleId": Path(path).stem, "cron": "* * * * *"}
        self.site.api("schedule.create", schedule | self.intent(path), person)

    def finish(self, person: str, path: str) -> None:
        self.site.api("schedule.disable", {"scheduleId": Path(path).stem}, person)


# A schedule comes first, because it runs only at the next full minute.
ROUTES: dict[str, type[Route]] = {
    "schedule": Schedule,
    "mcp-stdio": McpOverStdio,
    "mcp-token": McpWithToken,
    "mcp-sign-in": McpWithSignIn,
    "task": HostTask,
    "hook": Hook,
    "in-process": InProcess,
    "http": HttpIntent,
    "nats": NatsEvent,
    "channel": Channel,
    "batch": BatchItem,
}
