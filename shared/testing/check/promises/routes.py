"""The ways in which a call reaches the control plane. Each calls a tool with one path, and waits for no vote."""

import abc
import asyncio
import base64
import contextlib
import hashlib
import itertools
import json
import subprocess
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from typing import Any, cast
from urllib.parse import parse_qs, urlencode, urlparse

import office_tools
from deployments import WORKSPACE, Deployment, post
from office_project import AGENT, CHANNEL_SECRET, PEOPLE, Json
from tools import WITHIN_S

# How long an MCP call waits for an approver.
WAIT_S = 0
numbers = itertools.count(1)


@dataclass(frozen=True)
class Request:
    person: str
    path: str
    tool: str = "save"
    server: str = "office"
    number: int = field(default_factory=lambda: next(numbers))

    def intent(self, path: Any = None, **step: Any) -> Json:
        call = {"id": "call", "uses": f"{self.server}/{self.tool}", "with": {"paths": [path or self.path]}} | step
        return {"text": "Save a file", "draft": {"steps": [call]}}

    async def call_tool(self, client: Any) -> Any:
        return await client.call_tool(f"{self.server}__{self.tool}", {"paths": [self.path]})


def execution_of(result: Any) -> Json:
    return dict((result.meta or {}).get("control-plane/execution", {}))


class Route(abc.ABC):
    # False if the route runs the tool itself, or if the project file selects the tool.
    selects_tool = True
    # True if the route runs the tool itself. It must then repeat a call that had to wait.
    runs_tool = False
    # Why the route has only the tool `save`, if that is so.
    lacks_tools: str | None = None

    def __init__(self, site: Deployment) -> None:
        self.site = site

    @abc.abstractmethod
    def send(self, request: Request) -> str | None:
        """Returns the status in the control plane's reply, if the route has one."""

    def finish(self, request: Request) -> None:
        """Cleans up once the call has its verdict."""
        del request


class Mcp(Route):
    @abc.abstractmethod
    def connect(self, person: str, wait_s: int) -> contextlib.AbstractAsyncContextManager[Any]:
        """Returns a client of the official SDK."""

    def send(self, request: Request) -> str:
        async def call() -> Any:
            async with self.connect(request.person, WAIT_S) as client:
                return await request.call_tool(client)

        return str(execution_of(asyncio.run(call())).get("status"))


class McpOverStdio(Mcp):
    def connect(self, person: str, wait_s: int) -> contextlib.AbstractAsyncContextManager[Any]:
        from mcp import Client
        from mcp.client.stdio import StdioServerParameters, stdio_client

        arguments = ["--context", self.site.context(person), "mcp", "--wait", str(wait_s)]
        server = StdioServerParameters(command="controlplane", args=arguments, env=self.site.env)
        return cast("contextlib.AbstractAsyncContextManager[Any]", Client(stdio_client(server)))


class McpWithToken(Mcp):
    def token(self, person: str) -> str:
        return self.site.tokens[person]

    @contextlib.asynccontextmanager
    async def connect(self, person: str, wait_s: int) -> AsyncIterator[Any]:
        import httpx2
        from mcp import Client
        from mcp.client.streamable_http import streamable_http_client

        headers = {"Authorization": f"Bearer {self.token(person)}"}
        limits = httpx2.Limits(max_connections=None)
        async with (
            httpx2.AsyncClient(headers=headers, timeout=WITHIN_S, limits=limits) as http,
            Client(streamable_http_client(f"{self.site.url}/mcp?wait={wait_s}", http_client=http)) as client,
        ):
            yield client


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
    runs_tool = True
    lacks_tools = "a coding agent's commands do not declare whether they are messages"

    def event(self, request: Request, name: str, **fields: Any) -> subprocess.CompletedProcess[str]:
        session = request.path.partition(".txt")[0]
        event = {"hook_event_name": name, "session_id": session, "cwd": str(self.site.root)}
        event |= {"permission_mode": "default"} | fields
        command = ["controlplane", "--context", self.site.context(request.person), "hook", "claude-code"]
        return subprocess.run([*command, "--agent", AGENT, "--wait", "0"], input=json.dumps(event), env=self.site.env,
                              capture_output=True, text=True, timeout=WITHIN_S, check=False)  # fmt: skip

    def send(self, request: Request) -> None:
        self.event(request, "UserPromptSubmit", prompt="Save a file")
        inputs = {"file_path": request.path, "content": "text"}
        call = {"tool_name": "Write", "tool_input": inputs, "tool_use_id": str(next(numbers))}
        answer = self.event(request, "PreToolUse", **call)
        if answer.returncode == 0 and not answer.stdout:
            self.event(request, "PostToolUse", tool_response=office_tools.save([request.path]), **call)


class InProcess(Route):
    selects_tool = False
    runs_tool = True

    def send(self, request: Request) -> None:
        from control_plane.local import LocalTools

        tools = LocalTools("desk", url=self.site.url, token=self.site.tokens[request.person], wait=0)
        # The caller receives the tool's own error.
        with contextlib.suppress(RuntimeError):
            tools.govern(getattr(office_tools, request.tool))([request.path])


class HttpIntent(Route):
    def send(self, request: Request) -> None:
        self.site.api("intent.submit", {"workspaceId": WORKSPACE} | request.intent(), request.person)


class BatchItem(Route):
    def send(self, request: Request) -> None:
        batch = request.intent({"$item": "/path"}, forEach=[{"path": request.path}], maxItems=1, maxParallel=1)
        self.site.api("intent.submit", {"workspaceId": WORKSPACE} | batch, request.person)


class NatsEvent(Route):
    def send(self, request: Request) -> None:
        import nats
        from cloudevents.core.bindings.http import to_structured
        from cloudevents.core.formats.json import JSONFormat
        from cloudevents.core.v1.event import CloudEvent

        attributes = {"id": str(request.number), "source": "/office", "type": "controlPlane.intent.submit"}
        message = to_structured(CloudEvent(attributes, {"workspaceId": WORKSPACE} | request.intent()), JSONFormat())
        user = f"{WORKSPACE}.{request.person}"
        password = (self.site.passwords / f"{user}.password").read_text().strip()

        async def publish() -> None:
            broker = await nats.connect(self.site.nats_url, user=user, password=password)
            await broker.jetstream(timeout=WITHIN_S).publish(f"cp.inbox.{user}", message.body, headers=message.headers)
            await broker.close()

        asyncio.run(publish())


class Channel(Route):
    selects_tool = False

    def send(self, request: Request) -> None:
        number = request.number
        message = {"message_id": number, "from": {"id": PEOPLE[request.person], "is_bot": False},
                   "chat": {"id": number, "type": "private"}, "text": f"{request.tool} {request.path}"}  # fmt: skip
        headers = {"X-Telegram-Bot-Api-Secret-Token": CHANNEL_SECRET}
        post(f"{self.site.url}/channels/chat", {"update_id": number, "message": message}, headers)


class Schedule(Route):
    def send(self, request: Request) -> None:
        schedule = {"scheduleId": f"job-{request.number}", "cron": "* * * * *"}
        self.site.api("schedule.create", schedule | request.intent(), request.person)

    def finish(self, request: Request) -> None:
        self.site.api("schedule.disable", {"scheduleId": f"job-{request.number}"}, request.person)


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
