"""Requests everything that the API describes, as one person. A new operation is included without a change here."""

import contextlib
import json
import threading
from collections.abc import Iterator
from functools import cached_property
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

from deployments import Deployment, until
from harness import ROOT
from office_project import Json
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
