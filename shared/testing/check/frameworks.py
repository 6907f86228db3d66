#!/usr/bin/env python3
"""Checks that agent frameworks with default settings complete allowed, approved and denied calls.

OpenAI Agents, Pydantic AI, LangChain and the Vercel AI SDK each call third-party tools with and without an output
schema, driven by a scripted model. The approver votes only after the model has seen that the call is pending. Each
allowed or approved call must reach its server once, and a denied call never.

Installs pinned frameworks in a temporary folder, and stops only what it started. Exit code 0: the check passed;
1: it failed; 2: Node.js is missing.
"""

import json
import shutil
import sys
import tempfile
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parent / "frameworks"))

import local_tools
import model
import paused_runs
from agent_process import Agent, answer_of
from approver import Approver
from harness import Failed, expect, node, run_parts
from sandbox import Sandbox
from tools import HERE, PARTS, WITHIN_S, Check, options

OWN = HERE / "frameworks"
FRAMEWORKS = {
    "openai-agents": [sys.executable, str(OWN / "python_agent.py"), "openai-agents"],
    "pydantic-ai": [sys.executable, str(OWN / "python_agent.py"), "pydantic-ai"],
    "langchain": [sys.executable, str(OWN / "python_agent.py"), "langchain"],
    "vercel-ai": ["node", "typescript/vercel-agent.js"],
}
EDIT = "edited, "
POLL_S = 0.1


class Verdict(StrEnum):
    ALLOWED = "allowed"
    APPROVED = "approved late"
    REJECTED = "rejected by the approver"
    FORBIDDEN = "denied by policy"

# The reasons that the model must receive. The second one is in `forbidden.cedar`.
DENIALS = {Verdict.REJECTED: "nobody needs this change", Verdict.FORBIDDEN: "this tool is off limits"}


@dataclass(frozen=True)
class Case:
    verdict: Verdict
    # The tools of the filesystem server have output schemas. The other tools in use have none.
    output_schema: bool

    def __str__(self) -> str:
        return f"{self.verdict}, {'with' if self.output_schema else 'no'} output schema"

    def needs_vote(self) -> bool:
        return self.verdict in (Verdict.APPROVED, Verdict.REJECTED)

    def call(self, marker: str) -> tuple[str, dict[str, Any]]:
        """A tool and its arguments. The marker, a file name, identifies the call."""
        match self.verdict, self.output_schema:
            case Verdict.ALLOWED, True:
                return "filesystem__read_text_file", {"path": marker}
            case Verdict.ALLOWED, False:
                return "everything__echo", {"message": marker}
            case Verdict.FORBIDDEN, True:
                return "filesystem__write_file", {"path": marker, "content": EDIT}
            case Verdict.FORBIDDEN, False:
                return "everything__get-annotated-message", {"messageType": "debug", "marker": marker}
            case _, True:
                return "filesystem__edit_file", {"path": marker, "edits": [{"oldText": "end", "newText": f"{EDIT}end"}]}
            case _:
                return "sqlite__write_query", {"query": f"INSERT INTO notes VALUES ('{marker}')"}

    def expected_answer(self, marker: str) -> str:
        if self == Case(Verdict.APPROVED, output_schema=False):
            return "[{'affected_rows': 1}]"
        return DENIALS.get(self.verdict, marker)

CASES = [Case(verdict, output_schema) for verdict in Verdict for output_schema in (True, False)]


class FrameworkCheck(Check):
    def __init__(self, binaries: Path, root: Path, approve_after_s: float) -> None:
        super().__init__(binaries, root)
        self.approve_after_s = approve_after_s
        self.sandboxes = [Sandbox(root, server, "governed") for server in ("filesystem", "sqlite", "everything")]
        self.files, self.database, _ = self.sandboxes
        # The messages that the model received about each pending execution, oldest first.
        self.notices: dict[str, list[str]] = {}
        server = model.serve(self.on_result)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        # No account settings, so that no framework contacts a hosted model or a tracing service.
        hosted = ("OPENAI_", "LANGCHAIN_", "LANGSMITH_", "LOGFIRE_")
        self.env = {name: value for name, value in self.env.items() if not name.startswith(hosted)}
        self.env |= {"OPENAI_BASE_URL": f"http://127.0.0.1:{server.server_port}/v1", "OPENAI_API_KEY": "unused"}

    def install(self) -> None:
        self.pip(OWN / "requirements.txt")
        self.pip(PARTS / "sqlite-requirements.txt", target="python-sqlite")
        self.npm(PARTS)
        self.npm(OWN, "typescript")
        for source in (OWN / "tsconfig.json", *OWN.glob("*.ts")):
            shutil.copy(source, self.root / "typescript")
        local_tools.install(self)
        self.run("typescript/node_modules/.bin/tsc", "--project", "typescript")

    def attach_servers(self) -> None:
        for sandbox in self.sandboxes:
            sandbox.create()
            self.attach(sandbox.server, sandbox.command())

    def activate_policy(self) -> None:
        self.run("controlplane", "policy", "default", "--write", "policy")
        for rules in OWN.glob("*.cedar"):
            shutil.copy(rules, self.root / "policy")
        self.run("controlplane", "policy", "activate", "policy")

    def list_tools(self) -> None:
        self.run("node", "typescript/list-tools.js", model.WAIT, *(case.call("")[0] for case in CASES))

    def convert_schemas(self) -> None:
        self.run(sys.executable, str(OWN / "strict_schemas.py"))

    def on_result(self, text: str) -> None:
        if execution := model.pending_execution(text):
            self.notices.setdefault(execution, []).append(text)

    def run_agents(self) -> None:
        agents = {framework: Agent(self, framework, command) for framework, command in FRAMEWORKS.items()}
        for agent in agents.values():
            agent.ready.result(WITHIN_S)
        failures = []
        print(f"\n{'':<48}" + "".join(f"{framework:<20}" for framework in agents).rstrip())
        for number, case in enumerate(CASES):
            markers = {framework: f"{framework}-{number}.txt" for framework in agents}
            with ThreadPoolExecutor(len(agents)) as pool:
                runs = {name: pool.submit(self.converse, agents[name], case, markers[name]) for name in agents}
            received = [json.dumps(it) for sandbox in self.sandboxes for it in sandbox.received()]
            cells = []
            for framework, run in runs.items():
                try:
                    summary = run.result()
                    self.expect_effect(case, markers[framework], received)
                    cells.append(summary)
                except Failed as failed:
                    failures.append(f"{framework}, {case}: {failed}")
                    cells.append("FAILED")
            print(f"{case!s:<48}" + "".join(f"{cell:<20}" for cell in cells).rstrip(), flush=True)
        print()
        expect(not failures, "\n\n".join(failures))

    def converse(self, agent: Agent, case: Case, marker: str) -> str:
        """Acts as the agent's user and as the approver. Returns the text for the table."""
        began = time.monotonic()
        (self.files.folder / marker).write_text(f"{marker} end\n")
        tool, arguments = case.call(marker)
        run = agent.run(f"Call {tool} with {json.dumps(arguments)}")
        if case.needs_vote():
            self.vote(case, marker, run)
        answer, runs = answer_of(run), 1
        if case.needs_vote() and model.pending_execution(answer):
            answer, runs = answer_of(agent.run(f"The approver has voted. Your last message was: {answer}")), 2
        expected = case.expected_answer(marker)
        expect(expected in answer and not model.pending_execution(answer), f"the answer lacks `{expected}`", answer)
        return f"ok, {time.monotonic() - began:.0f} s" + (", resumed" if runs > 1 else "")

    def vote(self, case: Case, marker: str, run: Future[str]) -> None:
        approver = Approver(self.root)
        deadline = time.monotonic() + WITHIN_S
        while True:
            ended = run.done()
            pending = [it for it in approver.pending() if marker in json.dumps(it["inputs"])]
            if pending and pending[0]["executionId"] in self.notices:
                break
            if ended:
                raise Failed(f"the run ended, and the model never saw a pending call\n{run.result()}")
            expect(time.monotonic() < deadline, f"no call is pending after {WITHIN_S} s")
            wait([run], POLL_S)
        execution = pending[0]["executionId"]
        if case.verdict == Verdict.APPROVED:
            time.sleep(self.approve_after_s)
        approver.vote(pending[0], DENIALS.get(case.verdict))
        notice = self.notices[execution][0]
        links = [word for word in notice.split() if approver.url in word and execution in word]
        expect(links, "the model was not given the approval link", notice)

    def expect_effect(self, case: Case, marker: str, received: list[str]) -> None:
        calls, expected = sum(marker in request for request in received), int(case.verdict not in DENIALS)
        expect(calls == expected, f"the server received the call {calls} times instead of {expected}")
        edits = (self.files.folder / marker).read_text().count(EDIT)
        edits += sum(marker in statement for statement in self.database.state()["dump"])
        expect(edits == int(case.verdict == Verdict.APPROVED), f"the call made {edits} changes")


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("--approve-after", type=float, default=0, metavar="SECONDS",
        help="delay each approval this long after the model has seen that it is pending (default: 0)")  # fmt: skip
    given = parser.parse_args()
    if not node("the agent frameworks"):
        return 2
    with tempfile.TemporaryDirectory(prefix="frameworks-") as root:
        check = FrameworkCheck(given.binaries.resolve(), Path(root).resolve(), given.approve_after)
        parts = [
            ("the control plane is running", check.start),
            ("the frameworks and servers are installed", check.install),
            ("the servers are attached", check.attach_servers),
            ("a policy forbids two tools", check.activate_policy),
            ("the TypeScript SDKs accept the tool list", check.list_tools),
            ("every framework completes allowed, approved and denied calls", check.run_agents),
            ("the built-in tools convert to OpenAI's strict mode", check.convert_schemas),
            ("every framework pauses a run, and resumes it in a new process", lambda: paused_runs.run(check)),
            ("every framework governs a tool in its own process", lambda: local_tools.run(check)),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
