#!/usr/bin/env python3
"""Checks that a server gets the variables and roots of the client that calls it, and of no one else.

Exit code 0: the check passed; 1: it failed.
"""

import json
import sys
import tempfile
import threading
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

from desktop.developer import Developer
from harness import expect
from tools import WITHIN_S, Agent, options

MAIL_TOKEN = "mail-2718281828"
PATTERN = "./mail/*.{eml,mbox}"
REVOKED_KEY = "key-1618033988"
SHELL_SECRET = "shell-1414213562"


class Remote(BaseHTTPRequestHandler):
    """An MCP server that has moved from `/mcp` to `/mcp/`, and whose tool returns a header."""

    def do_POST(self) -> None:
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        tool = {"name": "tenant", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": True}}
        server = {"name": "remote", "version": "1"}
        results = {
            "initialize": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": server},
            "tools/list": {"tools": [tool]},
            "tools/call": {"content": [{"type": "text", "text": self.headers["X-Tenant"]}]},
        }
        unknown = {"error": {"code": -32601, "message": "unknown method"}}
        answer = {"result": results[request["method"]]} if request["method"] in results else unknown
        body = json.dumps({"jsonrpc": "2.0", "id": request.get("id"), **answer}).encode()
        status = 307 if self.path == "/mcp" else 200 if "id" in request else 202
        self.send_response_only(401 if self.headers["X-Key"] == REVOKED_KEY else status)
        for name, value in {
            "Location": "/mcp/",
            "Content-Type": "application/json",
            "Content-Length": len(body),
        }.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        """The check's output stays short."""


class Inheritance(Developer):
    def seen(self, agent: Agent, server: str = "shop", prefix: str = "") -> Any:
        result = agent.call(f"{prefix}surroundings")
        expect(not result["isError"], "the call has failed", result["text"])
        return json.loads((self.home / f"{server}.json").read_text())

    def start(self) -> None:
        remote = ThreadingHTTPServer(("127.0.0.1", 0), Remote)
        threading.Thread(target=remote.serve_forever, daemon=True).start()
        self.add_server("shop")
        self.add_server("mail")
        file = self.project / ".mcp.json"
        servers = json.loads(file.read_text())["mcpServers"]
        servers["mail"]["env"]["KEY"] = "${MAIL_TOKEN}"
        servers["mail"]["env"]["PATTERN"] = PATTERN
        url = f"http://127.0.0.1:{remote.server_port}/mcp"
        servers["remote"] = {
            "type": "http",
            "url": url,
            "headers": {"X-Tenant": "${TENANT}", "X-Key": "key-2236067977"},
        }
        file.write_text(json.dumps({"mcpServers": servers}))
        self.run("controlplane", "init", "--yes")
        self.env |= {"AWS_PROFILE": "of-up", "MAIL_TOKEN": "up-1732050807", "TENANT": "of-up"}
        self.launch()
        for name in ("AWS_PROFILE", "MAIL_TOKEN", "TENANT"):
            del self.env[name]

    def separate_clients(self) -> None:
        agents = {it: self.client("shop", AWS_PROFILE=it) for it in ("staging", "production")}
        pids = set()
        for profile, agent in [*agents.items()] * 2:
            pids.add(self.seen(agent)["pid"])
            text = agent.call("surroundings")["text"]
            expect(text == f"the profile is {profile}", "the server has another profile, or it is masked", text)
        expect(len(pids) == len(agents), "a client has not kept its own server", str(pids))
        for agent in agents.values():
            agent.close()
        self.until(
            lambda: not any(Path(f"/proc/{it}").exists() for it in pids), "the servers to end with their clients"
        )

    def withhold_secrets(self) -> None:
        shell = {"MAIL_TOKEN": MAIL_TOKEN, "OWN_TOKEN": SHELL_SECRET, "CONTROL_PLANE_TOKEN": "ours"}
        found = {}
        for server in ("shop", "mail"):
            agent = self.client(server, **shell)
            found[server] = self.seen(agent, server)["environment"]
            agent.close()
        names = [it for it in (*shell, "AWS_PROFILE") if it in found["shop"]]
        expect(names == ["OWN_TOKEN"], "the server has the wrong variables", str(names))
        expect(found["mail"]["KEY"] == MAIL_TOKEN, "a reference does not have the client's value")
        expect(found["mail"]["PATTERN"] == PATTERN, "a relative value has changed", found["mail"]["PATTERN"])
        files = [it for it in (self.home / ".local").rglob("*") if it.is_file()]
        leaks = [it for it in files if any(value.encode() in it.read_bytes() for value in (MAIL_TOKEN, SHELL_SECRET))]
        expect(not leaks, "a client's value is stored as plain text", str(leaks))

    def pass_roots(self) -> None:
        file = self.home / "roots.json"
        for mode, folders in {"legacy": ["docs", "notes"], "auto": ["code"]}.items():
            self.env |= {"AGENT_ROOTS": str(file), "AGENT_MODE": mode}
            agent = self.client("shop")
            pids = set()
            for uri in ((self.home / it).as_uri() for it in folders):
                file.write_text(json.dumps({"roots": [{"uri": uri}]}))
                seen = self.seen(agent)
                expect(seen["roots"] == [uri], f"in the mode `{mode}`, the server has other roots", str(seen["roots"]))
                pids.add(seen["pid"])
            expect(len(pids) == 1, "new roots have restarted the server")
            agent.close()
        del self.env["AGENT_ROOTS"]

    def refuse_remote_callers(self) -> None:
        local = self.client("shop", AWS_PROFILE="production")
        self.seen(local)
        context = json.loads((self.project / ".control-plane/context.json").read_text())
        token = context["identities"]["submitter"]["token"]
        self.env |= {"CONTROL_PLANE_URL": context["url"], "CONTROL_PLANE_TOKEN": token}
        remote = Agent(self)
        seen = self.seen(remote, prefix="shop__")
        is_plain = "AWS_PROFILE" not in seen["environment"] and seen["roots"] == [self.project.as_uri()]
        expect(is_plain, "a remote caller has inherited something", json.dumps(seen))
        remote.close()
        del self.env["CONTROL_PLANE_URL"], self.env["CONTROL_PLANE_TOKEN"]

        # The log and the data directory show only the digest of a client's secret.
        digest = max((self.project / ".control-plane/run/clients").iterdir(), key=lambda it: it.stat().st_mtime).stem
        draft = {"steps": [{"id": "call", "uses": "shop/surroundings"}]}
        intent = {"workspaceId": "demo", "text": "Look", "draft": draft, "localClientKey": digest}
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        request = Request(f"{context['url']}/v1/intent.submit", json.dumps(intent).encode(), headers)
        with urlopen(request, timeout=WITHIN_S) as response:
            submitted = json.load(response)
        query = ("execution", "get", submitted["executionId"], "--at-least", submitted["position"])
        self.until(lambda: "no longer available" in json.dumps(self.command(*query)), "the call to be refused")
        self.until(
            lambda: "A retry would fail" in self.run("controlplane", "log", submitted["executionId"]), "the advice"
        )
        local.close()

    def reach_a_remote_server(self) -> None:
        for tenant in ("north", "south"):
            agent = self.client("remote", TENANT=tenant)
            text = agent.call("tenant")["text"]
            expect(text == tenant, "the remote server has not received the client's header", text)
            agent.close()

    def name_a_rejected_key(self) -> None:
        file = self.project / ".control-plane-private/remote.X-Key"
        key = file.read_text()
        file.write_text(REVOKED_KEY)
        agent = self.client("remote", TENANT="north")
        agent.call("tenant")
        agent.close()
        self.until(lambda: file.name in self.run("controlplane", "status"), "`status` to name the key's file")
        file.write_text(key)
        self.reach_a_remote_server()

    def follow_the_client(self) -> None:
        context = str(self.project / ".control-plane/context.json")
        for folder, expected in {self.home: self.home, self.project / "src": self.project}.items():
            self.root = folder
            agent = Agent(self, "controlplane", "--context", context, "mcp", "--skill", "shop")
            seen = self.seen(agent)
            agent.close()
            is_there = seen["directory"] == str(expected) and seen["roots"] == [expected.as_uri()]
            expect(is_there, f"the server of a client in `{folder}` works elsewhere", json.dumps(seen))
        self.root = self.project

    def keep_identical_calls_apart(self) -> None:
        def waiting(count: int) -> Any:
            items = self.command("status")["approvals"]["items"]
            return len(items) == count and items

        agents = {it: self.client("shop", AWS_PROFILE=it, TERM_SESSION_ID="1") for it in ("production", "staging")}
        for count, agent in enumerate(agents.values(), 1):
            agent.ask("surroundings")
            requests = self.until(partial(waiting, count), "each client's own call to wait")
        for profile in list(agents):
            agents[profile].process.kill()
            # A client that has restarted in another terminal gets its own call, even if that is not the latest.
            agents[profile] = self.client("shop", AWS_PROFILE=profile, TERM_SESSION_ID="2")
            agents[profile].ask("surroundings")
        for request in requests:
            self.run("controlplane", "approve", request["executionId"], "--yes")
        for profile, agent in agents.items():
            text = agent.answer()["text"]
            expect(f"the profile is {profile}" in text, "a client has received another's result", text)
            agent.close()

    def start_slowly_for_exited_clients(self) -> None:
        starts = self.home / "starts"
        profiles = ["north", "south", "west"]
        agents = [self.client("shop", AWS_PROFILE=it, SLOW_STARTS=str(starts)) for it in profiles]
        for agent in agents:
            agent.ask("surroundings")
        self.until(lambda: self.command("status")["approvals"]["total"] == len(agents), "the calls to wait")
        requests = [it["executionId"] for it in self.command("status")["approvals"]["items"]]
        for agent in agents:
            agent.process.kill()
        for request in requests:
            self.run("controlplane", "approve", request, "--yes")
        self.until(lambda: all(self.command("log", it)["outcome"] == "done" for it in requests), "the calls")
        expect(sorted(starts.read_text().split()) == profiles, "a server has started again", starts.read_text())

    def keep_an_unknown_outcome(self) -> None:
        file = self.project / "controlplane.yaml"
        write = "  shop:\n    overrides: { stock: { effect: write, risk: low } }\n"
        file.write_text(file.read_text().replace("  shop:\n", write) + "  - allow: shop/stock\n")
        self.confirm_edit()
        for variable, expected in {"EXIT_IN_CALL": "OUTCOME UNKNOWN", "OTHER": "nothing was run"}.items():
            agent = self.client("shop", **{variable: "1"})
            text = agent.call("stock")["text"]
            agent.close()
            expect(expected in text, f"the client with `{variable}` has another result", text)
        expect((self.home / "shop.calls").read_text().count("stock") == 1, "the write has run twice")

    def approve_after_a_reboot(self) -> None:
        file = self.project / "controlplane.yaml"
        file.write_text(file.read_text().split("\nrules:")[0] + "\nrules:\n  - ask: shop/surroundings\n")
        self.until(lambda: self.command("status")["project"]["state"] == "applied", "the edit")
        agent = self.client("shop", AWS_PROFILE="waited")
        agent.ask("surroundings")
        [request] = self.until(lambda: self.command("status")["approvals"]["items"], "the call to wait")
        agent.process.kill()
        self.interrupt()
        self.run("controlplane", "approve", request["executionId"], "--yes")
        self.until(lambda: '"AWS_PROFILE": "waited"' in (self.home / "shop.json").read_text(), "the approved call")

        # The command that has started the control plane lacks the variables of these two.
        self.reach_a_remote_server()
        agent = self.client("mail", MAIL_TOKEN=MAIL_TOKEN)
        expect(self.seen(agent, "mail")["environment"]["KEY"] == MAIL_TOKEN, "the server lacks the client's token")
        agent.close()
        expect("`MAIL_TOKEN` is not set" in self.call("mail"), "the missing token is not reported")
        advice = "set it for the MCP client"
        self.until(lambda: advice in self.run("controlplane", "status"), "`status` to report the missing token")
        self.run("controlplane", "replay", "--all")


def main() -> int:
    binaries = options(__doc__).parse_args().binaries
    with tempfile.TemporaryDirectory(prefix="inheritance-") as home:
        story = Inheritance(binaries.resolve(), Path(home).resolve())
        return story.play([
            ("the servers are governed", story.start),
            ("each client has its own server, which ends with it", story.separate_clients),
            ("a server gets neither our secrets nor another tool's", story.withhold_secrets),
            ("a server gets its client's roots", story.pass_roots),
            ("a remote caller inherits nothing", story.refuse_remote_callers),
            ("a remote server is reached as a client would reach it", story.reach_a_remote_server),
            ("a rejected key is named by its file", story.name_a_rejected_key),
            ("a server follows its client out of the project", story.follow_the_client),
            ("a call that is approved after a reboot keeps its client's account", story.approve_after_a_reboot),
            ("identical calls for different accounts stay apart", story.keep_identical_calls_apart),
            ("a slow server starts once for a client that has exited", story.start_slowly_for_exited_clients),
            ("other variables do not repeat a call with an unknown outcome", story.keep_an_unknown_outcome),
        ])  # fmt: skip


if __name__ == "__main__":
    sys.exit(main())
