"""Sends commands and queries over HTTP like a careful client: with a deadline, failover and safe retries."""

import http.client
import json
from collections.abc import Iterator
from typing import Any

from fleet import HOSTS, Fleet
from network import Address

TIMEOUT_S = 8
# A feed sends data at least this often.
FEED_SILENCE_S = 20


class Answer:
    """A response to a request. `status` is 0 if there was none."""

    def __init__(self, status: int, body: dict[str, Any] | None = None, reason: str | None = None) -> None:
        self.status = status
        self.body = body or {}
        self.reason = reason

    @property
    def is_done(self) -> bool:
        return 200 <= self.status < 300

    @property
    def code(self) -> str | None:
        return self.body.get("code") or self.reason

    @property
    def may_do_better(self) -> bool:
        """True if the outcome is unknown or the request failed with a transient error."""
        return self.status in (0, 429) or self.status >= 500


class Client:
    def __init__(self, fleet: Fleet) -> None:
        self.identities = fleet.identities
        self.commands = [fleet.listens[f"intake-{host}"] for host in HOSTS]
        self.queries = [fleet.listens[f"projector-{host}"] for host in HOSTS]

    def command(self, who: str, operation: str, body: dict[str, Any], turn: int, key: str | None = None) -> Answer:
        headers = {"Idempotency-Key": key} if key else {}
        address = self.commands[turn % len(self.commands)]
        return self.ask(address, who, "POST", f"/v1/{operation}", body, headers)

    def query(self, who: str, path: str, turn: int) -> Answer:
        return self.ask(self.queries[turn % len(self.queries)], who, "GET", path)

    def ask(
        self,
        address: Address,
        who: str,
        method: str,
        path: str,
        body: dict[str, Any] | None = None,
        headers: dict[str, str] | None = None,
    ) -> Answer:
        connection = http.client.HTTPConnection(*address, timeout=TIMEOUT_S)
        try:
            send = None if body is None else json.dumps(body)
            connection.request(method, path, send, self.headers(who) | (headers or {}))
            answer = connection.getresponse()
            read = answer.read()
            return Answer(answer.status, json.loads(read) if read else None)
        except (OSError, http.client.HTTPException, ValueError) as error:
            return Answer(0, reason=type(error).__name__)
        finally:
            connection.close()

    def headers(self, who: str) -> dict[str, str]:
        token = self.identities[who]["token"]
        return {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

    def feed(
        self, who: str, execution: str, after: str | None, turn: int
    ) -> Iterator[tuple[str | None, dict[str, Any]] | None]:
        """Yields an execution's events with their IDs as they arrive, until the connection closes.

        The last item is None if the execution has finished.
        """
        address = self.queries[turn % len(self.queries)]
        connection = http.client.HTTPConnection(*address, timeout=FEED_SILENCE_S)
        try:
            headers = self.headers(who) | ({"Last-Event-ID": after} if after else {})
            connection.request("GET", f"/v1/executions/{execution}/events", headers=headers)
            answer = connection.getresponse()
            if answer.status == 204:
                yield None
            if answer.status != 200:
                return
            event_id = None
            while line := answer.readline():
                field, _, value = line.decode().rstrip("\r\n").partition(":")
                if field == "id":
                    event_id = value.strip()
                elif field == "data":
                    yield event_id, json.loads(value)
        except (OSError, http.client.HTTPException, ValueError):
            return
        finally:
            connection.close()
