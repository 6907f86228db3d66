"""The promise about tools that fail."""

import os
import signal
from functools import partial
from pathlib import Path

from call_promises import run_intent
from deployments import WORKSPACE, until
from harness import expect
from routes import Request
from table import Case, Table

# The number of calls that wait for each of the other servers.
WAITING = 8


def unaffected_by_other_tools(table: Table) -> None:
    """The annex hangs in a write, and the cellar has crashed and does not start again. Calls wait for both."""
    site = table.site
    draft = {"steps": [{"id": "call", "uses": "cellar/process"}]}
    run_intent(table, Case("ann", "", "autonomous"), {"text": "Find the server", "draft": draft}, "completed")
    (site.root / "cellar.broken").touch()
    os.kill(int((site.root / "process").read_text()), signal.SIGKILL)
    (site.root / "process").unlink()

    hanging = Request("flo", table.new_path("data/pipes"), "tag", "annex")
    os.mkfifo(hanging.path)
    submit(table, hanging)
    with Path(hanging.path).open("w"):
        others = [Request("flo", table.new_path("data/later"), "tag", it) for it in ("annex", "cellar") * WAITING]
        for request in others:
            submit(table, request)
        until(partial(is_failed, table, "cellar"), "the broken server to be reported")
        table.check(Case("ann", "data/drafts", "autonomous"))
        early = [it.path for it in others if it.server == "annex" and it.path in site.record.read_text()]
        expect(not early, "the slow server was not slow", str(early))
        site.run("controlplane", "execution", "cancel", "--yes", "--owner", "flo")
    (site.root / "cellar.broken").unlink()


def submit(table: Table, request: Request) -> None:
    table.site.api("intent.submit", {"workspaceId": WORKSPACE} | request.intent(), request.person)


def is_failed(table: Table, server: str) -> bool:
    runners = table.site.api("health.get", {}).get("runners", [])
    return any(it["tools"][server]["state"] == "failed" for it in runners)
