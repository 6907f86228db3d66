"""The project that every deployment runs."""

import json
import shutil
import sys
from pathlib import Path
from typing import Any

from console import BANK

Json = dict[str, Any]

PEOPLE = {"ann": 1, "bob": 2, "gus": 3, "tom": 4, "rita": 5, "flo": 6, "pia": 7, "rex": 8}
# The teams whose members only approve. Only the first decides anything.
APPROVERS = {"editors": ["eve"], "lawyers": ["olga"]}
# Like a group of an identity provider, this grant puts its holder in a team.
GRANTS = {"tom": ["--grant=team.temps"]}
AGENT = "assistant"
# It subscribes to the views on NATS.
BOARD = "board"
CHANNEL_SECRET = "the-secret-of-the-chat"
# A server's tool, an in-process one and a coding agent's. Each has the argument `paths`.
TOOLS = ["office/save", "desk/save", "coding/edit"]
# Messages and plain writes.
SENDS = ["office/send", "desk/send"]
TAGS = ["office/tag", "desk/tag"]


def under(folder: str) -> Json:
    return {"paths": {"under": folder}}


RULES: list[Json] = [
    {"deny": "*", "when": under("./data/payroll")},
    {"deny": TOOLS, "user": "contractors"},
    {"allow": TOOLS, "user": ["ann", "rex"], "when": under("./data/drafts")},
    {"ask": TOOLS, "user": "pia", "approvers": ["editors"]},
    {"ask": TOOLS},
    {"ask": SENDS, "user": "bob"},
    {"allow": [*SENDS, *TAGS, "office/process", "office/use_archive"]},
]


def api_document() -> str:
    """Describes an API with the same tool as the office, for a connection in the console."""
    paths = {"name": "paths", "in": "query", "schema": {"type": "array", "items": {"type": "string"}}}
    done = {"description": "Saved", "content": {"application/json": {}}}
    save = {"operationId": "save", "parameters": [paths], "responses": {"200": done}}
    info = {"title": "Outlet", "version": "1"}
    return json.dumps({"openapi": "3.0.3", "info": info, "paths": {"/save": {"get": save}}})


def create(folder: Path) -> None:
    """Writes everything but the project file."""
    for name in ("drafts", "flaky", "payroll", "pipes"):
        (folder / "data" / name).mkdir(parents=True)
    for name in ("office_server.py", "office_tools.py"):
        shutil.copy(Path(__file__).with_name(name), folder)
    paths = {"type": "array", "items": {"type": "string"}}
    schema = {"type": "object", "properties": {"paths": paths}}
    save = {"input": schema, "output": {}, "effect": "write", "risk": "high"}
    actions = {"save": save, "send": save | {"effect": "external", "risk": "medium"}, "tag": save | {"risk": "low"}}
    skill = {"key": "desk", "version": "1.0.0", "entryPoint": "caller"}
    manifest = BANK | {"skill": skill, "metadata": {"actions": actions}}
    (folder / "desk.skill.json").write_text(json.dumps(manifest))
    (folder / "secret").write_text(CHANNEL_SECRET)
    (folder / "notices.secret").write_text("whsec_" + "A" * 32)


def write(folder: Path, chat_url: str, rules: list[Json], tools: Json | None = None) -> None:
    chat = {
        "kind": "telegram",
        "secret": "${file:secret}",
        "token": "${file:secret}",
        "apiUrl": chat_url,
        "users": {str(number): name for name, number in PEOPLE.items()},
        "commands": [
            {"match": f"{it} {{path:text}}", "call": f"office/{it}", "with": {"paths": ["{path}"]}, "reply": False}
            for it in ("save", "send", "tag")
        ],
    }
    office: Json = {
        "command": [sys.executable, "./office_server.py"],
        "env": {"PYTHONPATH": "${PYTHONPATH}"},
        "sessions": "shared",
    }
    cellar = office | {"command": ["sh", "-c", 'test ! -e cellar.broken && exec "$0" "$1"', *office["command"]]}
    notices = {"kind": "webhook", "url": f"{chat_url}/notices", "secretFile": "notices.secret", "private": True,
               "on": ["approval.waits", "execution.failed", "incident.raised"]}  # fmt: skip
    project = {
        "tools": {"office": office, "annex": office, "cellar": cellar, "desk": {"imported": "desk.skill.json"}}
        | (tools or {}),
        "rules": rules,
        "teams": {"contractors": ["gus", "group:temps"]} | APPROVERS,
        "agents": [AGENT],
        "channels": {"chat": chat},
        "notifications": {"desk": notices},
    }
    (folder / "next.yaml").write_text(json.dumps(project, indent=1))
    (folder / "next.yaml").replace(folder / "controlplane.yaml")
