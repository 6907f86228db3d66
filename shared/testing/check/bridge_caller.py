"""Sends bridges the requests of the control plane, over the NATS text protocol."""

import json
import socket
import time
import uuid
from datetime import UTC, datetime, timedelta
from typing import Any

from harness import WITHIN_S, expect

RESENT = ("TOOL_JUST_READY", "WORKER_BUSY")


class Caller:
    def __init__(self, port: int, skill: dict[str, Any]) -> None:
        self.port = port
        self.skill = skill
        self.subject = f"cp.skill.demo.{skill['entryPoint']}"

    def command(self, user: str, **command: object) -> Any:
        return self.request(
            f"{self.subject}.connections", {"skill": self.skill["key"], "user": user, "command": command}
        )

    def call(self, action: str, user: str | None = None, connection: str | None = None) -> Any:
        session = uuid.UUID(connection).hex * 2 if connection else "0" * 64
        requester = {"principal": "agent", "user": user, "connectionId": connection, "session": session}
        deadline = (datetime.now(UTC) + timedelta(seconds=WITHIN_S)).strftime("%Y-%m-%dT%H:%M:%S.000Z")
        call = {
            "workspace": "demo", "executionId": "e", "runId": "e:1", "stepId": "s", "skill": self.skill["key"],
            "version": self.skill["version"], "action": action, "attempt": 1, "idempotencyKey": str(uuid.uuid4()),
            "deadline": deadline, "inputs": {},
        }  # fmt: skip
        while True:
            reply = self.request(self.subject, call, f"Cp-Requester: {json.dumps(requester)}\r\n")
            if reply.get("error", {}).get("code") not in RESENT:
                return reply

    def request(self, subject: str, body: object, headers: str = "") -> Any:
        """Repeats the request until a bridge has subscribed."""
        inbox = f"_INBOX_executor.{uuid.uuid4().hex}"
        head = f"NATS/1.0\r\n{headers}\r\n"
        message = head + json.dumps(body)
        deadline = time.monotonic() + WITHIN_S
        with socket.create_connection(("127.0.0.1", self.port), WITHIN_S) as link, link.makefile("rb") as lines:
            link.sendall(f'CONNECT {{"headers":true,"no_responders":true}}\r\nSUB {inbox} 1\r\n'.encode())
            while True:
                link.sendall(f"HPUB {subject} {inbox} {len(head)} {len(message)}\r\n{message}\r\n".encode())
                words = next(line for line in lines if line.startswith((b"MSG", b"HMSG"))).split()
                start = int(words[-2]) if words[0] == b"HMSG" else 0
                if payload := lines.read(int(words[-1]))[start:]:
                    return json.loads(payload)
                expect(time.monotonic() < deadline, f"no bridge serves {subject}")
