"""What an agent sees of its own MCP server before `init`, after it, and after `init --undo`."""

import json
import re
import subprocess
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

from coding_agents.agents import Agent, Codex
from harness import WITHIN_S, expect

TOOLS = ("stock", "account", "customers", "surroundings")
WAITING_TOOLS = ("wait_for_result", "cancel_execution")
TOKEN = "not-for-git-3141592653"


@dataclass(frozen=True)
class Observation:
    offered: list[str]
    results: list[str]
    # The server's own record.
    calls: list[str]
    environment: dict[str, str]
    roots: list[str]


class Comparison:
    """The client's settings deny the tool `customers`."""

    def __init__(self, agent: Agent) -> None:
        self.agent = agent
        self.calls = agent.project.parent / "calls"
        # The variables whose values differ each time that the agent starts.
        self.per_session: set[str] = set()
        agent.env |= {"AWS_PROFILE": "staging", "OTHER_API_KEY": "only-for-some-clients"}

    def parts(self) -> list[tuple[str, Callable[[], None]]]:
        return [
            ("it uses the server directly", self.use_directly),
            ("after `init`, it sees the same", self.use_governed),
            ("the hook lets a governed call pass", self.use_with_hook),
            ("after `init --undo`, it sees the same", self.leave),
        ]

    def controlplane(self, *words: str) -> str:
        done = subprocess.run(
            ["controlplane", *words], cwd=self.agent.project, env=self.agent.env, stdin=subprocess.DEVNULL,
            capture_output=True, text=True, timeout=WITHIN_S, check=False,
        )  # fmt: skip
        expect(done.returncode == 0, f"`controlplane {' '.join(words)}` failed", done.stdout + done.stderr)
        return done.stdout

    def observe(self) -> Observation:
        self.calls.write_text("")
        self.agent.start()
        results = [self.agent.call_server("my-shop", tool) for tool in TOOLS]
        # Claude Code lists the tools in a message. Codex lists none until the model searches, so only its calls count.
        names = set(re.findall(r"(?:mcp_+my-shop|my-shop-)\w*", self.agent.model.first_request))
        offered = [it for it in names if not it.endswith(WAITING_TOOLS)]
        expect(bool(offered) or isinstance(self.agent, Codex), "the model is not offered the server")
        self.agent.finish()
        facts = ("42 stock", "the account is staging", "42 customers")
        seen = [fact for fact in facts if any(fact in it for it in results)]
        expect(seen == list(facts[:2]), "the results are wrong", "\n".join(results))
        found = json.loads(self.calls.with_suffix(".json").read_text())
        environment = {name: "" if name in self.per_session else it for name, it in found["environment"].items()}
        # A server gets its own directory from a client without roots.
        roots = found["roots"] or [self.agent.project.as_uri()]
        return Observation(sorted(offered), seen, self.calls.read_text().split(), environment, roots)

    def use_directly(self) -> None:
        variables = {"CALLS": str(self.calls), "ACCOUNT": "staging", "API_TOKEN": TOKEN}
        server = {"command": sys.executable, "args": [str(Path(__file__).with_name("shop.py"))], "env": variables}
        self.file = self.agent.add_server("my-shop", server, denied="customers")
        self.original = self.file.read_bytes()
        first, second = self.observe(), self.observe()
        self.per_session = {name for name, it in first.environment.items() if second.environment[name] != it}
        self.direct = replace(first, environment=first.environment | dict.fromkeys(self.per_session, ""))
        expect(
            self.direct.calls == ["stock", "account", "surroundings"],
            "the client does not deny the tool",
            str(self.direct),
        )

    def expect_same(self) -> None:
        observed = self.observe()
        expect(observed == self.direct, "the agent sees a difference", f"{self.direct}\n{observed}")

    def use_governed(self) -> None:
        self.controlplane("init", "--yes")
        texts = self.file.read_text() + (self.agent.project / "controlplane.yaml").read_text()
        expect(TOKEN not in texts, "the token is in a file that git gets", texts)
        log = self.agent.project.parent / "up.log"
        command = ["controlplane", "up", "--listen", "127.0.0.1:0"]
        shell = self.agent.env | {"AWS_PROFILE": "production", "KUBECONFIG": "production"}
        self.up = self.agent.processes.start(command, log, cwd=self.agent.project, env=shell)
        self.agent.processes.until(self.up, log, "Press Ctrl-C to stop.")
        self.expect_same()
        logged = self.controlplane("log")
        expect("my-shop/stock" in logged and "my-shop/account" in logged, "the calls were not governed", logged)
        expect("ungoverned" not in json.loads(self.controlplane("--json", "status")), "a server is ungoverned")

    def use_with_hook(self) -> None:
        self.controlplane("hook", "install")
        self.controlplane("hook", "enroll", "--wait", "0", "--yes")
        self.expect_same()
        logged = self.controlplane("log")
        expect("mcp__control-plane__my-shop__stock" in logged, "the hook has not recognized the call", logged)
        self.controlplane("hook", "enroll", "--remove", "--yes")

    def leave(self) -> None:
        self.controlplane("init", "--undo", "--yes")
        self.up.terminate()
        self.agent.processes.wait(self.up, WITHIN_S)
        expect(self.file.read_bytes() == self.original, "the file is not restored", self.file.read_text())
        self.expect_same()
