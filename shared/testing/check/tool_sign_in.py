#!/usr/bin/env python3
"""Checks shared and personal sign-ins to a hosted MCP server, with `oidc-provider` and several bridges.

Exit code 0: the check passed; 1: it failed.
"""

import argparse
import json
import re
import subprocess
import sys
import tempfile
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from bridge_caller import Caller
from harness import DEBUG_BUILD, ROOT, WITHIN_S, expect, node, run_parts
from hosted_notes import Browser, HostedNotes
from tools import Check

REDIRECT_URI = "http://127.0.0.1:4000/accounts"


def expect_account(reply: Any, account: str) -> None:
    expect(
        "output" in reply and json.loads(reply["output"]["text"])["account"] == account, f"not {account}", str(reply)
    )


def expect_error(reply: Any, code: str) -> None:
    expect(reply.get("error", {}).get("code") == code, f"not {code}", str(reply))


def connect(caller: Caller, browser: Browser) -> str:
    started = caller.command(browser.account, start={"redirectUri": REDIRECT_URI})
    expect("signIn" in started, "no sign-in link", str(started))
    proof = {"callback": browser.sign_in(started["signIn"]["url"]).partition("?")[2]}
    connection = str(uuid.uuid4())
    reply = caller.command(browser.account, finish={"connectionId": connection, "proof": proof})
    account = f"{browser.account}@example.com ({browser.account})"
    expect(reply == {"connected": {"account": account}}, "not connected", str(reply))
    return connection


class SignIns(Check):
    def set_up(self) -> None:
        self.hosted = HostedNotes(self.root / "hosted", self.processes)
        log = self.root / "broker.log"
        program = self.env.get("CONTROL_PLANE_NATS_SERVER") or self.run(str(ROOT / "deploy/get-nats-server")).strip()
        self.processes.until(
            self.processes.start([program, "-a", "127.0.0.1", "-p", "-1"], log), log, "Server is ready"
        )
        self.port = int(re.findall(r"connections on 127.0.0.1:(\d+)", log.read_text())[0])

    def launch(self, ready: str, *words: str) -> tuple[subprocess.Popen[bytes], Path]:
        log = self.root / f"{words[0]}-{uuid.uuid4()}.log"
        process = self.processes.start(["controlplane", *words], log, cwd=self.root, env=self.env)
        self.processes.until(process, log, ready)
        return process, log

    def with_browser(self, account: str, *words: str) -> str:
        process, log = self.launch("another machine", *words)
        redirect = Browser(account).sign_in(re.findall(r"^link +(\S+)", log.read_text(), re.MULTILINE)[0])
        for address in (redirect.replace("state=", "state=stale"), redirect):
            urllib.request.urlopen(address, timeout=WITHIN_S).close()
        expect(self.processes.wait(process, WITHIN_S) == 0, f"`{words[0]}` failed", log.read_text())
        return log.read_text()

    def import_words(self, key: str, *options: str) -> list[str]:
        return ["skill", "import", "mcp", "--key", key, "--private", *options, self.hosted.url]

    def serve(self, *words: str) -> tuple[subprocess.Popen[bytes], Path]:
        options = (f"--nats-url=nats://127.0.0.1:{self.port}", "--workspace=demo")
        return self.launch("worker::serve: serving", "bridge", *words, *options)

    def caller(self, key: str) -> Caller:
        return Caller(self.port, json.loads((self.root / f"{key}.bridge.json").read_text())["skills"][0])

    def shared(self) -> None:
        output = self.with_browser("ann", *self.import_words("notes"))
        expect("share this account" in output and "personal" in output, "the import hides the sharing", output)
        bridge, _ = self.serve("mcp", "notes.bridge.json")
        caller = self.caller("notes")
        self.hosted.control("expire")
        expect_account(caller.call("list_notes"), "ann")
        expect_error(caller.call("list_notes", "bob", str(uuid.uuid4())), "CREDENTIALS_UNAVAILABLE")
        self.hosted.control("revoke")
        reply = caller.call("list_notes")
        expect_error(reply, "CREDENTIALS_UNAVAILABLE")
        expect("--sign-in" in reply["error"]["message"], "no remedy for an expired sign-in", str(reply))
        self.with_browser("admin", *self.import_words("notes", "--sign-in"))
        expect_account(caller.call("list_notes"), "admin")
        self.processes.forget(bridge)

    def personal(self) -> None:
        for options in (["--personal"], []):
            self.run("controlplane", *self.import_words("notes", *options))
            manifest = json.loads((self.root / "notes.skill.json").read_text())
            expect(manifest["metadata"].get("personalAccounts"), "the tool is not personal")
            expect(manifest["skill"]["version"] == "1.0.1", "wrong version", str(manifest["skill"]))
        bridges = [self.serve("mcp", "notes.bridge.json")[0] for _ in range(2)]
        caller = self.caller("notes")
        browsers = {user: Browser(user) for user in ("ann", "bob")}
        connections = {user: connect(caller, browser) for user, browser in browsers.items()}
        expect_error(caller.call("list_notes"), "CREDENTIALS_UNAVAILABLE")
        expect_error(caller.call("list_notes", "bob", connections["ann"]), "CONNECTION_EXPIRED")

        def call_as(user: str) -> None:
            reply = caller.call("show_request", user, connections[user])
            expect_account(reply, user)
            expect("Bearer [REDACTED]" in reply["output"]["text"], "the token is not masked")

        for _ in range(2):
            before = self.hosted.control("expire")
            with ThreadPoolExecutor(12) as pool:
                list(pool.map(call_as, [*browsers] * 6))
            grants = self.hosted.control()["grants"]
            expect(grants == before["grants"] + ["refresh_token"] * 2, "not one refresh for each user", str(grants))
            self.processes.forget(bridges.pop(0))
            bridges.append(self.serve("mcp", "notes.bridge.json")[0])

        replaced = connections["ann"]
        connections["ann"] = connect(caller, browsers["ann"])
        caller.command("ann", delete={"connectionId": replaced})
        caller.command("bob", delete={"connectionId": connections["bob"]})
        expect("bob" not in self.hosted.control("expire")["refreshable"], "the issuer still has a deleted grant")
        call_as("ann")
        expect_error(caller.call("list_notes", "ann", replaced), "CONNECTION_EXPIRED")
        self.hosted.control("revoke")
        expect_error(caller.call("list_notes", "ann", connections["ann"]), "CONNECTION_EXPIRED")

    def write_project(self, name: str, **fields: object) -> None:
        (self.root / "controlplane.yaml").write_text(json.dumps({"tools": {name: {"url": self.hosted.url, **fields}}}))

    def project(self) -> None:
        self.write_project("team")
        self.with_browser("ann", "check")
        expect(not self.command("check", "--update")["warnings"], "a valid sign-in causes a warning")
        self.env["XDG_STATE_HOME"] = str(self.root / "state-of-a-clone")
        expect("check --sign-in team" in self.run("controlplane", "check"), "a missing sign-in is not reported")
        output = self.with_browser("bob", "check", "--sign-in", "team")
        expect("as bob@example.com" in output and "--sign-in" not in output, "not signed in again", output)

    def exchange(self) -> None:
        self.env["CLIENT_SECRET"] = "company-secret"
        settings = {"issuer": self.hosted.issuer, "clientId": "company", "clientSecret": "${CLIENT_SECRET}"}
        self.write_project("wiki", signIn=settings, personal={"exchange": {"audience": "notes"}})
        self.with_browser("admin", "check")
        _, log = self.serve("project")
        version = re.findall(r"wiki@([\w.-]+)", log.read_text())[0]
        caller = Caller(self.port, {"key": "wiki", "entryPoint": "wiki", "version": version})
        connection = connect(caller, Browser("ann"))
        for command in ("expire", "revoke"):
            expect_account(caller.call("list_notes", "ann", connection), "ann")
            self.hosted.control(command)
        expect_error(caller.call("list_notes", "ann", connection), "CONNECTION_EXPIRED")

    def search(self) -> None:
        tokens = [token.encode() for token in self.hosted.control()["tokens"]]
        for file in self.root.rglob("*"):
            if "node_modules" not in file.parts and file.is_file():
                content = file.read_bytes()
                expect(not any(token in content for token in tokens), f"{file} contains a token")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, default=DEBUG_BUILD)
    binaries = parser.parse_args().binaries.resolve()
    if not node("the sign-in check"):
        return 0
    with tempfile.TemporaryDirectory() as root:
        check = SignIns(binaries, Path(root))
        parts = [
            ("the issuer, the server and the broker start", check.set_up),
            ("an import signs in, and signs in again", check.shared),
            ("bridges share each user's rotating token, and survive being killed", check.personal),
            ("a project signs in", check.project),
            ("a company token is exchanged", check.exchange),
            ("no file contains a token", check.search),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
