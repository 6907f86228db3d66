"""Runs the examples in `deploy/demo/local-tools`, whose tools run in the agent's own process."""

import json
import re
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from approver import Approver
from tools import ROOT, WITHIN_S, Check

# isort: split
from check import expect

EXAMPLES = ROOT / "deploy" / "demo" / "local-tools"
SDK = ROOT / "deploy" / "sdk"
PYTHON_FRAMEWORKS = ("openai_agents", "pydantic_ai", "langgraph")
AGENTS = {
    "vercel-ai": ["node", "typescript/with-vercel-ai.js"],
    **{name: [sys.executable, str(EXAMPLES / f"with_{name}.py")] for name in PYTHON_FRAMEWORKS},
}


def install(check: Check) -> None:
    """Adds the SDKs and the TypeScript example. Must run before the TypeScript files are compiled."""
    shutil.copytree(SDK / "python" / "src" / "control_plane", check.root / "python" / "control_plane")
    package = check.root / "typescript" / "node_modules" / "@control-plane" / "client"
    shutil.copytree(SDK / "typescript" / "dist", package / "dist")
    shutil.copy(SDK / "typescript" / "package.json", package)
    shutil.copy(EXAMPLES / "with-vercel-ai.ts", check.root / "typescript")


def run(check: Check) -> None:
    check.env["OPENAI_AGENTS_DISABLE_TRACING"] = "1"
    for agent in ("vercel-ai", "langgraph"):
        propose_and_install(check, agent, first=agent == "vercel-ai")
    with ThreadPoolExecutor(len(AGENTS)) as pool:
        for done in [pool.submit(vote_on_calls, check, agent) for agent in AGENTS]:
            done.result()
    check.run("controlplane", "replay", "--all")


def propose_and_install(check: Check, agent: str, first: bool) -> None:
    answer = check.run(*AGENTS[agent], prompt({"text": "too early"}))
    proposal = re.search(r"skill import proposal ([\w-]+)", answer)
    expect(proposal and not (check.root / "notes.txt").exists(), "the tool was not proposed", answer)
    assert proposal
    check.command("skill", "import", "proposal", proposal[1], "--effect", "add_note=external", "--install")
    if first:
        check.command("skill", "disable", "notes")


def prompt(*calls: dict[str, str]) -> str:
    return "\n".join(f"Call add_note with {json.dumps(call)}" for call in calls)


def vote_on_calls(check: Check, agent: str) -> None:
    approver, file = Approver(check.root), f"{agent}.txt"

    def pending() -> dict[str, Any]:
        deadline = time.monotonic() + WITHIN_S
        while not (found := [it for it in approver.pending() if it["inputs"].get("file") == file]):
            expect(not running.done() and time.monotonic() < deadline, f"{agent} has no pending call")
            time.sleep(0.1)
        return found[0]

    with ThreadPoolExecutor(1) as pool:
        calls = [{"text": text, "file": file} for text in ("same", "same", "rejected")]
        running = pool.submit(check.run, *AGENTS[agent], prompt(*calls))
        try:
            for rejection in (None, None, "nobody needs this note"):
                approver.vote(pending(), rejection)
        finally:
            answer = running.result()
    expect(answer.count("added same") == 2 and "nobody needs this note" in answer, f"{agent}: wrong answer", answer)
    notes = (check.root / file).read_text()
    expect(notes == "same\nsame\n", f"{agent}: wrong effects", notes)
