"""Runs the examples in `deploy/demo/local-tools`, whose tools run in the agent's own process."""

import json
import re
import shutil
import sys
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

from approver import Approver
from harness import ROOT, expect
from tools import WITHIN_S, Check

EXAMPLES = ROOT / "deploy" / "demo" / "local-tools"
SDK = ROOT / "shared" / "sdk"
PYTHON_FRAMEWORKS = ("openai_agents", "pydantic_ai", "langgraph")
AGENTS = {
    "vercel-ai": ["node", "typescript/with-vercel-ai.js"],
    **{name: [sys.executable, str(EXAMPLES / f"with_{name}.py")] for name in PYTHON_FRAMEWORKS},
}
CALLERS = {
    "Python": [sys.executable, str(Path(__file__).with_name("local_caller.py"))],
    "TypeScript": ["node", "typescript/local-caller.js"],
}
GUARANTEES = [
    *(
        [sys.executable, str(Path(__file__).with_name(f"local_{it}.py"))]
        for it in ("arguments", "outcomes", "results", "interruptions")
    ),
    ["node", "typescript/local-guarantees.js"],
]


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
    editor = check.command("user", "add", "editor", "--role", "approver")["token"]
    for number, caller in enumerate(CALLERS.values()):
        check.env["TASK_TOKEN"] = check.command("task", "open", "Send it", "--agent", "desktop-agent")["token"]
        if number == 0:
            proposal = re.search(r"skill import proposal ([\w-]+)", check.run(*caller, "save=early"))
            assert proposal
            effects = ["--effect", "save=write", "--effect", "send=external", "--effect", "pay=external"]
            check.command("skill", "import", "proposal", proposal[1], *effects, "--install")
        fail_and_correct(check, caller, editor)
    check.command("hold", "place", "--skill", "outbox")
    # A plain function does not wait for the hold, and a TypeScript call stops waiting when it is aborted.
    for caller, expected in zip(CALLERS.values(), ("The call was not run", "aborted"), strict=True):
        answer = check.run(*caller, "save=held")
        expect(expected in answer, f"{caller[-1]}: wrong result of a held call", answer)
    check.command("hold", "lift", "--skill", "outbox")
    for command in GUARANTEES:
        check.run(*command)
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


def pending(approver: Approver, running: Future[str], field: str, value: str) -> dict[str, Any]:
    """Waits for the approval request of a call with this input."""
    deadline = time.monotonic() + WITHIN_S
    while not (found := [it for it in approver.pending() if it["inputs"].get(field) == value]):
        expect(not running.done() and time.monotonic() < deadline, f"no pending call has the {field} `{value}`")
        time.sleep(0.1)
    return found[0]


def fail_and_correct(check: Check, caller: list[str], editor_token: str) -> None:
    """Checks that a write can be repeated after its error, and that the model learns of a correction."""
    lines = check.run(*caller, "save=invalid", "save=invalid", "save=broken", "save=broken").splitlines()
    is_right = lines == ["raised invalid", "raised invalid", "raised broken", "raised broken"]
    expect(is_right, f"{caller[-1]}: wrong results of failed calls", "\n".join(lines))
    approver, editor = Approver(check.root), Approver(check.root)
    editor.token = editor_token
    # The schema of `pay` multiplies the amount, and must not do so again after the approval.
    corrections: list[tuple[str, str, dict[str, int], str]] = [
        ("send", "right", {}, "sent right"),
        ("send", "bounced", {}, "raised bounced"),
        ("pay", "same", {"amount": 1200}, "paid 1200."),
        ("pay", "less", {"amount": 900}, "would change `amount` to 90000"),
    ]
    for tool, text, others, expected in corrections:
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(check.run, *caller, f"{tool}=not {text}")
            editor.correct(pending(approver, running, "text", f"not {text}"), {"text": text, **others})
            approver.vote(pending(approver, running, "text", text))
        result = running.result()
        expect("changed the arguments" in result and expected in result, f"{caller[-1]}: wrong correction", result)


def vote_on_calls(check: Check, agent: str) -> None:
    approver, file = Approver(check.root), f"{agent}.txt"
    with ThreadPoolExecutor(1) as pool:
        calls = [{"text": text, "file": file} for text in ("same", "same", "rejected")]
        running = pool.submit(check.run, *AGENTS[agent], prompt(*calls))
        try:
            for rejection in (None, None, "nobody needs this note"):
                approver.vote(pending(approver, running, "file", file), rejection)
        finally:
            answer = running.result()
    expect(answer.count("added same") == 2 and "nobody needs this note" in answer, f"{agent}: wrong answer", answer)
    notes = (check.root / file).read_text()
    expect(notes == "same\nsame\n", f"{agent}: wrong effects", notes)
