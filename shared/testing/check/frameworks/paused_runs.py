"""Pauses runs of each framework, kills their process, and resumes them from their saved state in another one."""

import json
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from agent_process import Agent, answer_of
from approver import Approver
from harness import expect
from model import PARALLEL
from tools import WITHIN_S, Check

PYTHON_AGENT = [sys.executable, str(Path(__file__).with_name("pausing_agent.py"))]
AGENTS = {
    **{name: [*PYTHON_AGENT, name] for name in ("openai-agents", "pydantic-ai", "langgraph")},
    "vercel-ai": ["node", "typescript/pausing-agent.js"],
}
# The frameworks that a tool can pause after it has been called.
PAUSE_IN_TOOLS = ("pydantic-ai", "langgraph")
EFFECTS = ("send=external", "post=external", "hurry=external", "save=write")

# An answer of `pausing_agent.py`.
Saved = dict[str, Any]


def run(check: Check) -> None:
    editor = Approver(check.root)
    editor.token = check.command("user", "add", "proofreader", "--role", "approver")["token"]
    with ThreadPoolExecutor(len(AGENTS)) as pool:
        for done in [pool.submit(PausedRuns(check, framework, editor).run) for framework in AGENTS]:
            done.result()


class PausedRuns:
    def __init__(self, check: Check, framework: str, editor: Approver) -> None:
        self.check = check
        self.framework = framework
        self.editor = editor
        self.approver = Approver(check.root)
        self.agent = Agent(check, f"{framework}-first", AGENTS[framework])
        self.effects = check.root / f"{framework}.effects"
        self.effects.touch()

    def run(self) -> None:
        self.install()
        cases = [
            (self.expires, self.start("hurry expired")),
            (self.runs_once, self.start("send approved")),
            (self.needs_the_vote, self.start("post early")),
            (self.is_rejected, self.start("send rejected")),
            (self.is_corrected, self.start("post wrong")),
            (self.is_held, self.start("send held")),
            (self.runs_in_parallel, self.start("send left", "post right", "save free")),
            (self.needs_two_votes, self.start("send twin", "send twin")),
        ]
        if self.framework in PAUSE_IN_TOOLS:
            cases.append((self.runs_in_a_server, self.start("query paused")))
        self.agent.process.kill()
        self.expect_effects("free")
        self.agent = Agent(self.check, f"{self.framework}-second", AGENTS[self.framework])
        for case, saved in cases:
            case(saved)
        self.agent.process.kill()

    def expires(self, saved: Saved) -> None:
        # On a slow machine, the request can expire before the run has ended.
        self.expect_text(saved if saved["text"] and not saved["pending"] else self.finish(saved), "approved in time")
        self.expect_effects()

    def runs_once(self, saved: Saved) -> None:
        again = self.expect_pause(saved)
        running = self.agent.run(again | {"wait": True})
        self.approver.vote(self.approval("approved"))
        self.expect_text(json.loads(answer_of(running)), "sent approved")
        self.expect_effects("approved")
        # Resuming the first run again must not use the approval of a later, identical call.
        later = self.start("send approved")
        self.approver.vote(self.approval("approved"))
        self.expect_text(self.finish(saved), "sent approved")
        self.expect_effects()
        self.expect_text(self.finish(later), "sent approved")
        self.expect_effects("approved")

    def needs_the_vote(self, saved: Saved) -> None:
        if self.framework == "openai-agents":
            running = self.agent.run(saved | {"approve": True})
            self.check.processes.until(self.agent.process, self.agent.log, saved["pending"][0]["url"])
        else:
            running = self.agent.run(self.expect_pause(saved | {"approve": True}) | {"wait": True})
        self.expect_effects()
        self.approver.vote(self.approval("early"))
        self.expect_text(json.loads(answer_of(running)), "sent early")
        self.expect_effects("early")

    def is_rejected(self, saved: Saved) -> None:
        self.approver.vote(self.approval("rejected"), "nobody needs this")
        self.resume_twice(saved, "nobody needs this")
        self.expect_effects()

    def is_corrected(self, saved: Saved) -> None:
        self.editor.correct(self.approval("wrong"), {"text": "corrected"})
        self.approver.vote(self.approval("corrected"))
        self.resume_twice(saved, "changed the arguments", "sent corrected")
        self.expect_effects("corrected")

    def is_held(self, saved: Saved) -> None:
        self.approver.vote(self.approval("held"))
        self.check.command("hold", "place", "--skill", self.framework)
        running = self.agent.run(self.expect_pause(saved) | {"wait": True})
        self.check.command("hold", "lift", "--skill", self.framework)
        self.expect_text(self.settled(json.loads(answer_of(running))), "sent held")
        self.expect_effects("held")

    def runs_in_parallel(self, saved: Saved) -> None:
        self.approver.vote(self.approval("left"))
        partly = self.request(saved)
        self.approver.vote(self.approval("right"))
        self.resume_twice(partly, "sent left", "sent right", "sent free")
        self.expect_effects("left", "right")

    def needs_two_votes(self, saved: Saved) -> None:
        self.approver.vote(self.approval("twin"))
        running = self.agent.run(saved | {"wait": True})
        second = self.approval("twin")
        self.expect_effects("twin")
        self.approver.vote(second)
        self.expect_text(self.settled(json.loads(answer_of(running))), "sent twin\nsent twin")
        self.expect_text(self.finish(saved), "sent twin\nsent twin")
        self.expect_effects("twin")

    def runs_in_a_server(self, saved: Saved) -> None:
        self.expect_pause(saved)
        self.approver.vote(self.approval(f"{self.framework} paused"))
        self.resume_twice(saved, "affected_rows")

    def install(self) -> None:
        denial = self.start("send proposed")["text"]
        proposal = re.search(r"skill import proposal ([\w-]+)", denial)
        assert proposal, denial
        effects = [f"--effect={it}" for it in EFFECTS]
        self.check.command("skill", "import", "proposal", proposal[1], *effects, "--install")

    def start(self, *calls: str) -> Saved:
        """Each call is a tool and its text."""
        lines = [f"Call {tool} with {json.dumps({'text': text})}" for tool, text in map(str.split, calls)]
        return self.request({"prompt": "\n".join([PARALLEL, *lines])})

    def request(self, request: Saved) -> Saved:
        saved: Saved = json.loads(answer_of(self.agent.run(request)))
        return saved

    def finish(self, saved: Saved) -> Saved:
        return self.request(saved | {"wait": True})

    def settled(self, saved: Saved) -> Saved:
        return self.finish(saved) if saved["pending"] else saved

    def resume_twice(self, saved: Saved, *expected: str) -> None:
        for _ in range(2):
            self.expect_text(self.finish(saved), *expected)

    def approval(self, text: str) -> dict[str, Any]:
        """Waits for an approval request of this framework, because lists lag behind the log."""
        deadline = time.monotonic() + WITHIN_S
        while True:
            for item in self.approver.pending():
                if text in json.dumps(item["inputs"]) and self.framework in json.dumps([item["uses"], item["inputs"]]):
                    return item
            expect(time.monotonic() < deadline, f"{self.framework}: no pending call has the text `{text}`")
            time.sleep(0.1)

    def expect_pause(self, saved: Saved) -> Saved:
        again = self.request(saved)
        is_same = saved["pending"] and again["pending"] == saved["pending"]
        expect(is_same, f"{self.framework}: the run did not pause for the same call", str(again.get("text")))
        self.expect_effects()
        return again

    def expect_text(self, saved: Saved, *expected: str) -> None:
        text = str(saved.get("text"))
        is_right = not saved["pending"] and all(it in text for it in expected)
        expect(is_right, f"{self.framework}: the run did not end with {expected}", f"{text} {saved['pending']}")

    def expect_effects(self, *expected: str) -> None:
        """Compares the effects since the last comparison."""
        found = sorted(self.effects.read_text().split())
        expect(found == sorted(expected), f"{self.framework}: the effects are {found} instead of {expected}")
        self.effects.write_text("")
