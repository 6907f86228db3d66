"""Runs the sequences directly and governed, and compares what happens. `differential.py` starts this in its folder.

Usage: comparison.py SEED RANDOM_CALLS SERVER...
"""

import asyncio
import json
import os
import random
import subprocess
import sys
import threading
from contextlib import AsyncExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import httpx2
import sequences
from allowances import CLOCKED, NOT_COMPARED, REQUIRES_TASK, remove_note, without_additions, without_times
from approver import Approver
from clients import POLL_S, WITHIN_S, Outcome, dump, send, send_governed
from differences import Report, differences, print_differences
from mcp import Client, MCPError
from mcp.client.stdio import StdioServerParameters, stdio_client
from mcp.client.streamable_http import streamable_http_client
from mcp.types import ElicitRequestParams, ElicitResult
from sandbox import Sandbox
from sequences import Edit, Request, Step

METHOD_NOT_FOUND = -32601
UNAUTHORIZED = 401
# The SDK's method, the field of its result, and the field that identifies an item.
LISTINGS = (
    ("list_tools", "tools", "name"),
    ("list_prompts", "prompts", "name"),
    ("list_resources", "resources", "uri"),
    ("list_resource_templates", "resourceTemplates", "uriTemplate"),
)


class Comparison:
    """One server's two instances. Governed requests use the handshake protocol and the stateless one at random."""

    def __init__(self, server: str, seed: int) -> None:
        self.server = server
        self.random = random.Random(seed)
        self.sandboxes = [Sandbox(Path.cwd(), server, side) for side in ("direct", "governed")]
        self.approver = Approver(Path.cwd())
        self.report = Report(server)
        self.diverged: list[str] = []

    async def run(self, steps: list[Step]) -> Report:
        async with AsyncExitStack() as stack:
            await self.connect(stack)
            requested = {step.name for step in steps if isinstance(step, Request)}
            await self.compare_listings(requested)
            for number, step in enumerate(steps):
                if isinstance(step, Edit):
                    for sandbox in self.sandboxes:
                        (sandbox.folder / step.path).write_text(step.text)
                else:
                    await self.compare_request(number, step)
            if self.server == "memory":
                await self.compare_burst()
            # Tools can create resources.
            await self.compare_listings(requested)
        return self.report

    async def connect(self, stack: AsyncExitStack) -> None:
        program, *arguments = self.sandboxes[0].command()
        log = stack.enter_context(Path(f"{self.server}-direct.log").open("w"))
        stdio = stdio_client(StdioServerParameters(command=program, args=arguments), log)
        direct = Client(stdio, mode="legacy", read_timeout_seconds=WITHIN_S, elicitation_callback=accept)
        self.direct = await stack.enter_async_context(direct)
        # The servers are compared in parallel, and one agent's other calls would make its replays stale.
        add = ["controlplane", "--json", "user", "add", f"{self.server}-agent", "--type", "agent"]
        token = json.loads(subprocess.check_output([*add, "--role", "submitter"]))["token"]
        headers = {"Authorization": f"Bearer {token}"}
        http = await stack.enter_async_context(httpx2.AsyncClient(headers=headers, timeout=WITHIN_S))
        url = f"{os.environ['CONTROL_PLANE_URL']}/mcp"
        # Each service reloads the principals file within a second.
        async with asyncio.timeout(WITHIN_S):
            for operation in ("action.list", "intent.submit"):
                while (await http.post(url.replace("/mcp", f"/v1/{operation}"), json={})).status_code == UNAUTHORIZED:
                    await asyncio.sleep(POLL_S)
        self.governed = [
            await stack.enter_async_context(
                Client(streamable_http_client(url, http_client=http), mode=mode, elicitation_callback=accept)
            )
            for mode in ("legacy", "auto")
        ]

    async def compare_listings(self, requested: set[str]) -> None:
        for method, field, key in LISTINGS:
            direct = await listing(self.direct, method, field, key)
            if [item.pop("execution") for item in direct.values() if "execution" in item]:
                self.report.rows[f"list of {field}"].allowances.add("tasks")
            for client in self.governed:
                governed = await listing(client, method, field, key)
                if key == "name":
                    prefix = f"{self.server}__"
                    governed = {
                        name.removeprefix(prefix): item | {"name": name.removeprefix(prefix)}
                        for name, item in governed.items()
                        if name.startswith(prefix)
                    }
                else:
                    governed = {uri: item for uri, item in governed.items() if uri in direct}
                self.report.add(f"list of {field}", client.protocol_version, list(differences(direct, governed, "")))
            if key == "name" and (missing := set(direct) - requested):
                self.report.add(f"list of {field}", "coverage", [f"no sequence requests {sorted(missing)}"])
        if instructions := self.direct.instructions:
            for client in self.governed:
                found = [] if instructions.strip() in (client.instructions or "") else ["missing or changed"]
                self.report.add("instructions", client.protocol_version, found)

    async def compare_request(self, number: int, request: Request) -> None:
        client = self.random.choice(self.governed)
        try:
            direct, governed = await asyncio.gather(
                send(self.direct, request), send_governed(client, self.approver, self.server, request)
            )
        except TimeoutError:
            print(f"{self.server}: step {number}, {request.name}, did not finish. The latest calls:", flush=True)
            await asyncio.to_thread(subprocess.run, ["controlplane", "execution", "list"], check=False)
            raise
        one, other = self.observe(direct, self.sandboxes[0]), self.observe(governed, self.sandboxes[1])
        other["result"] = without_additions(other["result"], envelope=True)
        one["result"] = without_additions(one["result"], envelope=True)
        allowances = {"note"} if remove_note(other["result"]) else set()
        if request.invalid:
            allowances.add("schema")
            one |= {"result": "rejected" if direct.is_error() else direct.result, "received": []}
            other |= {"result": "rejected" if governed.rejects_arguments(request) else governed.result}
        elif request.name == REQUIRES_TASK:
            allowances.add("tasks")
            one, other = {"as expected": True}, {"as expected": direct.is_error() and not governed.is_error()}
        elif CLOCKED.fullmatch(request.name):
            allowances.add("clock")
            one["result"], other["result"] = without_times(one["result"]), without_times(other["result"])
        found = list(differences(one, other, ""))
        # Sandboxes that have diverged stay different: only the request that caused it is reported.
        states = await asyncio.gather(*(asyncio.to_thread(sandbox.state) for sandbox in self.sandboxes))
        diverged = list(differences(states[0], states[1], "/sandbox"))
        found += [] if self.diverged else diverged
        self.diverged = diverged
        kind = {"tools/call": "tool", "prompts/get": "prompt", "resources/read": "resource"}[request.method]
        context = f"step {number} ({client.protocol_version}) {json.dumps(request.arguments)}"
        row = self.report.add(f"{kind} {request.name}", context, found)
        row.counts.update(errors=int(direct.is_error()), approved=int(governed.approved))
        row.allowances |= allowances

    async def compare_burst(self) -> None:
        """The memory server loses concurrent writes, so held calls must reach it one at a time."""
        names = [f"burst-{number}" for number in range(6)]
        entities = ({"name": name, "entityType": "part", "observations": []} for name in names)
        writes = [sequences.call("create_entities", entities=[entity]) for entity in entities]
        for write in writes:
            await send(self.direct, write)
        client, hold = self.governed[0], ["--skill", self.server]
        await asyncio.to_thread(subprocess.check_output, ["controlplane", "hold", "place", *hold])
        held = [await client.call_tool(f"{self.server}__{write.name}", write.arguments) for write in writes]
        await asyncio.to_thread(subprocess.check_output, ["controlplane", "hold", "lift", *hold])
        for write in writes:
            await send_governed(client, self.approver, self.server, write)
        graph = sequences.call("read_graph")
        graphs = [await send(self.direct, graph), await send_governed(client, self.approver, self.server, graph)]
        one, other = ([name for name in names if name in json.dumps(it.result)] for it in graphs)
        self.report.add("tool create_entities", f"{len(held)} held calls", list(differences(one, other, "")))

    def observe(self, outcome: Outcome, sandbox: Sandbox) -> dict[str, Any]:
        result = json.loads(json.dumps(outcome.result).replace(str(sandbox.folder.parent), "<sandbox>"))
        return {"result": result, "progress": outcome.progress, "received": sandbox.received()}


async def accept(context: object, params: ElicitRequestParams) -> ElicitResult:
    """Answers a server's question as a user would."""
    return ElicitResult(action="accept", content={"name": "bolts"} if params.mode == "form" else None)


async def listing(client: Client, method: str, field: str, key: str) -> dict[str, Any]:
    items: dict[str, Any] = {}
    cursor = None
    while True:
        try:
            page = dump(await getattr(client, method)(cursor=cursor))
        except MCPError as error:
            if error.error.code == METHOD_NOT_FOUND:
                return items
            raise
        items |= {item[key]: without_additions(item) for item in page[field]}
        if not (cursor := page.get("nextCursor")):
            return items


class Page(BaseHTTPRequestHandler):
    """The page that tools fetch."""

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(sequences.TEXT.encode())

    def log_message(self, format: str, *args: object) -> None:
        """Keeps the access log out of the report."""


def steps_of(server: str, url: str, seed: int, random_calls: int) -> list[Step]:
    fixed, last = {
        "filesystem": (sequences.filesystem(), sequences.large_files()),
        "git": (sequences.git(), []),
        "sqlite": (sequences.sqlite(), []),
        "memory": (sequences.memory(), []),
        "everything": (sequences.everything(url), sequences.slow_call()),
    }[server]
    return fixed + sequences.shuffled(fixed, seed, random_calls) + last


async def main(seed: int, random_calls: int, servers: list[str]) -> int:
    web = ThreadingHTTPServer(("127.0.0.1", 0), Page)
    threading.Thread(target=web.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{web.server_port}"
    reports = await asyncio.gather(
        *(Comparison(server, seed).run(steps_of(server, url, seed, random_calls)) for server in servers)
    )
    for report in reports:
        report.print()
    tools = [row for report in reports for name, row in report.rows.items() if name.startswith("tool ")]
    calls = sum(row.counts["compared"] for row in tools)
    print(f"\n{sum(not row.differences for row in tools)} of {len(tools)} tools match, in {calls} calls. Not compared:")
    print("".join(f"  {it}\n" for it in NOT_COMPARED))
    print_differences(reports)
    return 1 if any(report.count() for report in reports) else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main(int(sys.argv[1]), int(sys.argv[2]), sys.argv[3:])))
