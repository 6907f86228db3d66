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
from deployments import WORKSPACE, Deployment, Provider, post
from harness import expect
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


async def report_rejection(response: Any) -> None:
    """The SDK's own error omits the status."""
    expect(response.status_code != 401, "the server returned 401")


class Route(abc.ABC):
    # False if the route runs the tool itself, or if the project file selects the tool.
    selects_tool = True
    # True if the route runs the tool itself. It must then repeat a call that had to wait.
    runs_tool = False
    # Why the route has only the tool `save`, if that is so.
    lacks_tools: str | None = None

    def __init__(self, site: Deployment) -> None:
        self.site = site
        # What the caller has received for each request, by its number.
        self.received: dict[int, str] = {}
        # The token that each person last obtained for this route, and the people who reuse theirs.
        self.tokens: dict[str, str] = {}
        self.reusing: set[str] = set()

    @abc.abstractmethod
    def send(self, request: Request) -> str | None:
        """Returns the status in the control plane's reply, if the route has one."""

    def finish(self, request: Request) -> None:
        """Cleans up once the call has its verdict."""
        del request

    def learn(self, request: Request) -> str | None:
        """Returns the outcome, as the caller learns it with its own credentials and the identifiers that it has."""
        return self.received.get(request.number)

    def look_up(self, request: Request, execution: str) -> str:
        query = {"executionId": execution, "includeSummaries": True}
        return str(self.site.api("execution.get", query, request.person)["summary"]["outcome"])


class Mcp(Route):
    @abc.abstractmethod
    def connect(self, person: str, wait_s: int) -> contextlib.AbstractAsyncContextManager[Any]:
        """Returns a client of the official SDK."""

    def send(self, request: Request) -> str:
        async def call() -> Any:
            async with self.connect(request.person, WAIT_S) as client:
                return await request.call_tool(client)

        status = str(execution_of(asyncio.run(call())).get("status"))
        self.received[request.number] = "done" if status == "completed" else status
        return status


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

        if person not in self.reusing:
            self.tokens[person] = self.token(person)
        headers = {"Authorization": f"Bearer {self.tokens[person]}"}
        limits = httpx2.Limits(max_connections=None)
        hooks = {"response": [report_rejection]}
        async with (
            httpx2.AsyncClient(headers=headers, timeout=WITHIN_S, limits=limits, event_hooks=hooks) as http,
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
        if '"deny"' in answer.stdout:
            self.received[request.number] = "denied"
        if answer.returncode == 0 and not answer.stdout:
            self.received[request.number] = "done"
            self.event(request, "PostToolUse", tool_response=office_tools.save([request.path]), **call)


class InProcess(Route):
    selects_tool = False
    runs_tool = True

    def send(self, request: Request) -> None:
        from control_plane.local import LocalTools

        tools = LocalTools("desk", url=self.site.url, token=self.site.tokens[request.person], wait=0)
        # The caller receives the tool's own error.
        with contextlib.suppress(RuntimeError):
            result = str(tools.govern(getattr(office_tools, request.tool))([request.path]))
            self.received[request.number] = "denied" if "not run: rule 1 denies" in result else result


class HttpIntent(Route):
    def intent(self, request: Request) -> Json:
        return request.intent()

    def send(self, request: Request) -> None:
        submitted = self.site.api("intent.submit", {"workspaceId": WORKSPACE} | self.intent(request), request.person)
        self.received[request.number] = submitted["executionId"]

    def learn(self, request: Request) -> str:
        return self.look_up(request, self.received[request.number])


class BatchItem(HttpIntent):
    def intent(self, request: Request) -> Json:
        return request.intent({"$item": "/path"}, forEach=[{"path": request.path}], maxItems=1, maxParallel=1)


class NatsEvent(Route):
    @contextlib.asynccontextmanager
    async def connect(self, person: str) -> AsyncIterator[Any]:
        import nats

        user = f"{WORKSPACE}.{person}"
        if person not in self.reusing:
            self.tokens[person] = (self.site.passwords / f"{user}.password").read_text().strip()
        password = self.tokens[person]
        broker = await nats.connect(self.site.nats_url, user=user, password=password, allow_reconnect=False)
        yield broker
        await broker.close()

    def send(self, request: Request) -> None:
        self.publish(request, {"workspaceId": WORKSPACE} | request.intent())

    def publish(self, request: Request, intent: Json) -> None:
        from cloudevents.core.bindings.http import to_structured
        from cloudevents.core.formats.json import JSONFormat
        from cloudevents.core.v1.event import CloudEvent

        attributes = {"id": str(request.number), "source": "/office", "type": "controlPlane.intent.submit"}
        message = to_structured(CloudEvent(attributes, intent), JSONFormat())

        async def publish() -> None:
            async with self.connect(request.person) as broker:
                subject = f"cp.inbox.{WORKSPACE}.{request.person}"
                await broker.jetstream(timeout=WITHIN_S).publish(subject, message.body, headers=message.headers)

        asyncio.run(publish())

    def learn(self, request: Request) -> str:
        async def fetch() -> None:
            async with self.connect(request.person) as broker:
                api = broker.jetstream(prefix="cp.js")
                outcomes = await api.pull_subscribe_bind(request.person, stream=f"CP_OUTCOMES_{WORKSPACE}")
                while self.received.get(request.number, "waiting") == "waiting":
                    [message] = await outcomes.fetch(timeout=WITHIN_S)
                    outcome = json.loads(message.data)
                    self.received[int(outcome["subject"])] = outcome["type"].removeprefix("controlPlane.outcome.")
                    await message.ack_sync()

        asyncio.run(fetch())
        return self.received[request.number]


class Channel(Route):
    selects_tool = False

    def send(self, request: Request) -> None:
        number = request.number
        message = {"message_id": number, "from": {"id": PEOPLE[request.person], "is_bot": False},
                   "chat": {"id": number, "type": "private"}, "text": f"{request.tool} {request.path}"}  # fmt: skip
        headers = {"X-Telegram-Bot-Api-Secret-Token": CHANNEL_SECRET}
        post(f"{self.site.url}/channels/chat", {"update_id": number, "message": message}, headers)

    def learn(self, request: Request) -> str | None:
        reply = Provider.replies.get(str(request.number), "").lower()
        phrases = {"is unknown": "unknown", "was denied": "denied", "did not finish": "failed", "is done": "done"}
        return next((outcome for it, outcome in phrases.items() if it in reply), None)


class Schedule(Route):
    def send(self, request: Request) -> None:
        schedule = {"scheduleId": f"job-{request.number}", "cron": "* * * * *"}
        self.site.api("schedule.create", schedule | request.intent(), request.person)

    def finish(self, request: Request) -> None:
        self.site.api("schedule.disable", {"scheduleId": f"job-{request.number}"}, request.person)

    def learn(self, request: Request) -> str:
        schedules = self.site.api("schedule.list", {"includeDisabled": True, "limit": 500}, request.person)["items"]
        [own] = [it for it in schedules if it["scheduleId"] == f"job-{request.number}"]
        return self.look_up(request, own["lastRun"]["executionId"])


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
