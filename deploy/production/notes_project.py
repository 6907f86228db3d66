"""The project that follow.py deploys, and what a user does with it through an ingress."""

import base64
import hashlib
import http.client
import json
import socket
import ssl
import time
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlencode, urlparse

Json = dict[str, Any]

CHAT_SECRET = "the-secret-of-the-chat"
CALLBACK = "http://localhost/callback"
VERIFIER = "v" * 43
# Long enough for the brokers to notice a lost host and elect new leaders.
WITHIN_S = 90

CHAT = {"kind": "telegram", "secret": "${CHAT_SECRET}", "token": "${CHAT_SECRET}", "users": {"1": "bob"},
        "apiUrl": "https://id.example.com",
        "commands": [{"match": "say {it}", "call": "core.echo/echo", "reply": False}]}  # fmt: skip
PROJECT: Json = {
    "tools": {"notes": {"command": ["python3", "./notes_server.py"], "personal": {"env": "KEY"}}},
    "people": {"bob": "agent"},
    "channels": {"chat": CHAT},
}  # fmt: skip
# It has every section that needs a process or a principal. Its functions come from `skill new`.
FULL_PROJECT = PROJECT | {
    "tools": PROJECT["tools"] | {"greetings": {"functions": "./greetings"}},
    "teams": {"desk": ["carol"]},
    "agents": ["helper"],
    "timeZone": "Europe/Berlin",
    "rules": [{"ask": "greetings/greet", "when": {"name": "stranger"}, "approvers": ["desk"]}],
    "budgets": {"greetings": {"tools": "greetings", "limit": "1000 per day"}},
    "examples": [{"call": "greetings/greet", "with": {"name": "stranger"}, "expect": "ask"}],
    "schedules": {"minute": {"cron": "* * * * *", "call": "greetings/greet", "with": {"name": "clock"}}},
    "notifications": {"desk": {"kind": "slack", "urlFile": "desk.url", "private": True}},
}
GATEWAY_VARIABLES = {"CHAT_SECRET": CHAT_SECRET, "CONTROL_PLANE_ALLOW_PRIVATE_TOOLS": "true"}
# The API that an administrator connects in the console.
DIRECTORY = {
    "openapi": "3.0.3",
    "info": {"title": "Directory", "version": "1"},
    "paths": {"/.well-known/openid-configuration": {"get": {
        "operationId": "read", "responses": {"200": {"description": "Done", "content": {"application/json": {}}}},
    }}},
}  # fmt: skip
# The files on the operator's machine.
FILES = {
    "project/controlplane.yaml": json.dumps(FULL_PROJECT, indent=1),
    "project/notes_server.py": Path(__file__).with_name("notes_server.py").read_text(),
    "project/desk.url": "https://id.example.com/notices\n",
    "cluster/etc/gateway.env": "".join(f"{name}={value}\n" for name, value in GATEWAY_VARIABLES.items()),
}


def draft(name: str) -> Json:
    return {"steps": [{"id": "greet", "uses": "greetings/greet", "with": {"name": name}}]}


class Failed(Exception):
    """A request did not succeed."""


class Ingress:
    """One of the addresses of the public name."""

    def __init__(self, name: str, address: str, trust: ssl.SSLContext) -> None:
        self.name, self.address, self.trust = name, address, trust
        self.last_cookies: list[str] = []

    def attempt(self, path: str, body: str, headers: dict[str, str]) -> tuple[int, str]:
        connection = http.client.HTTPConnection(self.name)
        plain = socket.create_connection((self.address, 443), WITHIN_S)
        with self.trust.wrap_socket(plain, server_hostname=self.name) as connection.sock:
            connection.request("POST", path, body, headers)
            response = connection.getresponse()
            self.last_cookies = [it.partition(";")[0] for it in response.headers.get_all("Set-Cookie", [])]
            return response.status, response.read().decode()

    def post(self, path: str, body: Json | str, token: str = "", **headers: str) -> str:
        """Sends JSON or a form, and retries as a client would while the service is unavailable."""
        kind = "application/x-www-form-urlencoded" if isinstance(body, str) else "application/json"
        headers |= {"Host": self.name, "Content-Type": kind, "Accept": "application/json, text/event-stream"}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        deadline = time.monotonic() + WITHIN_S
        while True:
            status, text = self.attempt(path, body if isinstance(body, str) else json.dumps(body), headers)
            if status < 300:
                return text
            if status < 502 or time.monotonic() > deadline:
                raise Failed(f"{path} returned {status}: {text}")
            time.sleep(1)

    def sign_in(self, token: str, other: "Ingress") -> Json:
        """Consents here, and redeems the code at the other ingress."""
        client = json.loads(self.post("/oauth/register", {"redirect_uris": [CALLBACK]}))["client_id"]
        challenge = base64.urlsafe_b64encode(hashlib.sha256(VERIFIER.encode()).digest()).rstrip(b"=")
        query = {"response_type": "code", "client_id": client, "code_challenge": challenge,
                 "code_challenge_method": "S256"}  # fmt: skip
        consent = json.loads(self.post(f"/oauth/consent?{urlencode(query)}", {"allow": True}, token))
        [code] = parse_qs(urlparse(consent["redirect"]).query)["code"]
        form = {"grant_type": "authorization_code", "code": code, "code_verifier": VERIFIER}
        return dict(json.loads(other.post("/oauth/token", urlencode(form))))

    def refresh(self, tokens: Json) -> Json:
        form = {"grant_type": "refresh_token", "refresh_token": tokens["refresh_token"]}
        return dict(json.loads(self.post("/oauth/token", urlencode(form))))

    def connect_account(self, token: str) -> None:
        self.post("/v1/connection.add", {"skill": "notes", "key": "the-key-of-ann"}, token)

    def connect_directory(self, link: str, url: str, other: "Ingress") -> None:
        """Follows an administrator's sign-in link here, and connects an API at the other ingress, as a browser does."""
        console = {"Sec-Fetch-Site": "same-origin", "X-Control-Plane-Console": "1"}
        redeemed = self.post("/sign-in-links/redeem", {"code": link.partition("#code=")[2]}, **console)
        self.post("/session", json.loads(redeemed), **console)
        console["Cookie"] = "; ".join(self.last_cookies)
        request = {"name": "directory", "url": url, "document": json.dumps(DIRECTORY), "headerValue": "a-long-token"}
        preview = json.loads(self.post("/connection-previews", request, **console))
        other.post("/connections", request | {"reviewed": preview["digest"]}, **console)

    def use_tools(self, tokens: Json) -> None:
        """Calls the project's tool, which needs the personal account, and the tool from the console."""
        for name, expected in (("notes__read", "notes of ann"), ("directory__read", "issuer")):
            call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": name, "arguments": {}}}
            deadline = time.monotonic() + WITHIN_S
            # A call is pending until another runner has taken over from a killed one.
            while "NOT EXECUTED YET" in (result := self.post("/mcp", call, tokens["access_token"])):
                if time.monotonic() > deadline:
                    break
            if expected not in result:
                raise Failed(f"`{name}` did not return `{expected}`: {result}")

    def greet(self, name: str, token: str) -> str:
        """Submits a call of the function, and returns the ID of its execution."""
        intent = {"text": "Greet", "draft": draft(name), "workspaceId": "demo", "channelKey": f"follow:{name}"}
        return str(json.loads(self.post("/v1/intent.submit", intent, token))["executionId"])

    def send_event(self, word: str) -> None:
        """A channel acknowledges a message only once its intent is stored."""
        number = int(hashlib.sha256(word.encode()).hexdigest()[:6], 16)
        message = {"message_id": number, "from": {"id": 1, "is_bot": False}, "chat": {"id": number, "type": "private"},
                   "text": f"say {word}"}  # fmt: skip
        secret = {"X-Telegram-Bot-Api-Secret-Token": CHAT_SECRET}
        self.post("/channels/chat", {"update_id": number, "message": message}, **secret)
