"""Requests everything that the API and the MCP server describe, as one person. That includes any new operation."""

import asyncio
import contextlib
import json
import threading
from collections.abc import Callable, Iterator
from functools import cached_property
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

from deployments import WORKSPACE, Deployment, until
from harness import ROOT, expect
from office_project import Json
from routes import McpWithToken, NatsEvent
from tools import WITHIN_S

API = json.loads((ROOT / "schemas/http/openapi.json").read_text())
STREAM = "text/event-stream"
# Every other switch adds to a response.
FILTERS = ("mayHaveBeenDone", "omitDenied", "askAllServers")
NEEDING_A_GRANT = ("includePayloads", "revealSecrets")


def input_fields(operation: str) -> Json:
    file = ROOT / f"schemas/operations/controlPlane.{operation}.input.json"
    return dict(json.loads(file.read_text()).get("properties", {})) if file.exists() else {}


def roles() -> list[str]:
    schema = json.loads((ROOT / "schemas/operations/controlPlane.principal.add.input.json").read_text())
    role = schema["$defs"]["Role"]
    return list(role.get("enum") or [it["const"] for it in role["oneOf"]])


class Reader:
    def __init__(self, site: Deployment, person: str) -> None:
        self.site = site
        self.person = person
        # The paths for which this person lacks a grant.
        self.forbidden: set[str] = set()

    @cached_property
    def grants(self) -> list[str]:
        def ask() -> list[str] | None:
            with self.open("/v1/me") as response:
                return list(json.loads(response.read())["grants"]) if response.status == 200 else None

        return until(ask, f"{self.person} to be known")

    def open(self, path: str, body: Json | None = None) -> Any:
        headers = {"Authorization": f"Bearer {self.site.tokens[self.person]}", "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        try:
            return urlopen(Request(self.site.url + path, data, headers), timeout=WITHIN_S)
        except HTTPError as error:
            return error

    def fetch(self, name: str, path: str, body: Json | None = None) -> Iterator[tuple[str, str]]:
        if name not in self.forbidden:
            with self.open(path, body) as response:
                if response.status == 403:
                    self.forbidden.add(name)
                yield name, response.read().decode()

    def query(self, known: dict[str, str], *, has_ended: bool = False) -> Iterator[tuple[str, str]]:
        """Yields the name and the response of each query that accepts an identifier, or of all if there is none."""
        for path, methods in API["paths"].items():
            get = methods.get("get")
            # A resource has the same handler as its operation, and only an execution's feed ends.
            if not get or not path.startswith("/v1/") or get["operationId"].endswith(".resource"):
                continue
            if STREAM in get["responses"]["200"].get("content", {}) and not (has_ended and "{" in path):
                continue
            parameters = {it["name"]: it for it in get.get("parameters", [])}
            fields = {name: it for name, it in known.items() if name in parameters}
            if known and not fields:
                continue
            switches = [name for name, it in parameters.items() if "boolean" in str(it["schema"].get("type"))]
            everything = {it: "true" for it in switches if it not in FILTERS}
            permitted = {name: it for name, it in everything.items() if name not in NEEDING_A_GRANT}
            query = {"after": "0"} if "{" in path else fields
            for variant in [permitted] if permitted == everything else [permitted, everything]:
                yield from self.fetch(f"{path} {list(variant)}", f"{path.format(**known)}?{urlencode(query | variant)}")

    def command(self, known: dict[str, str]) -> Iterator[tuple[str, str]]:
        """Sends each command about an execution. Neither its result nor its error may quote that execution."""
        for path, methods in API["paths"].items():
            fields = input_fields(path.removeprefix("/v1/"))
            if "get" not in methods and "executionId" in fields:
                yield from self.fetch(path, path, {name: it for name, it in known.items() if name in fields})

    def call_tools(self, known: list[dict[str, str]]) -> list[tuple[str, str]]:
        """Calls each of the control plane's own MCP tools that accepts an execution."""

        async def call() -> list[tuple[str, str]]:
            async with McpWithToken(self.site).connect(self.person, 0) as client:
                tools = (await client.list_tools()).tools
                own = [it.name for it in tools if "executionId" in it.input_schema.get("properties", {})]
                expect(own, "no MCP tool accepts an execution", str(tools))
                return [(name, str(await client.call_tool(name, {"executionId": it["executionId"]})))
                        for name in own for it in known]  # fmt: skip

        return asyncio.run(call()) if "intent.submit" in self.grants else []

    def subscribe(self, has_enough: Callable[[str], bool]) -> str:
        """Returns the views that this person receives on NATS."""

        async def receive() -> str:
            async with NatsEvent(self.site).connect(self.person) as broker, asyncio.timeout(WITHIN_S):
                views = await broker.subscribe(f"cp.view.{WORKSPACE}.{self.person}.>")
                latest: dict[str, str] = {}
                while not has_enough("".join(latest.values())) or not {"approvals", "totals"} <= latest.keys():
                    message = await views.next_msg(WITHIN_S)
                    latest[message.subject.rpartition(".")[2]] = message.data.decode()
                return "".join(latest.values())

        return asyncio.run(receive())

    def follow(self) -> list[str]:
        """Returns a list that receives the lines of the workspace's feeds."""
        lines: list[str] = []

        def read(response: Any) -> None:
            with contextlib.suppress(OSError, HTTPException), response:
                for line in response:
                    lines.append(line.decode())

        for path, methods in API["paths"].items():
            content = methods.get("get", {}).get("responses", {}).get("200", {}).get("content", {})
            if STREAM in content and "{" not in path:
                threading.Thread(target=read, args=(self.open(path),), daemon=True).start()
        return lines
