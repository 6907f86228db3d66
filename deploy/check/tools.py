#!/usr/bin/env python3
"""Checks that tools which exist already can be attached, and that agents can call them.

Attaches a reference server of the Model Context Protocol and a small HTTP API to `controlplane up`, and calls both
through the control plane as an agent does, with the official SDK. Obtains servers and SDK in a temporary folder, and
ends only what it started. Exit code 0: all of it holds; 1: something does not; 2: it cannot be checked here.
"""

import argparse
import json
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PARTS = HERE / "tools"
sys.path.insert(0, str(ROOT / "deploy" / "demo" / "clients"))
sys.dont_write_bytecode = True

from check import Failed, Processes, environment, expect, node, run_parts  # noqa: E402

WITHIN_S = 120
SERVER = "node_modules/@modelcontextprotocol/server-everything/dist/index.js"
ZIP = "everything__gzip-file-as-resource"


class Check:
    def __init__(self, binaries: Path, root: Path) -> None:
        self.root = root
        self.processes = Processes()
        self.env = environment(binaries, root) | {"PYTHONPATH": str(root / "python")}
        self.notes = root / "notes"

    def run(self, *command: str) -> str:
        done = subprocess.run(
            command, cwd=self.root, env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
            timeout=WITHIN_S, check=False,
        )  # fmt: skip
        expect(
            done.returncode == 0, f"`{' '.join(command[:5])}` ends with {done.returncode}", done.stdout + done.stderr
        )
        return done.stdout

    def command(self, *words: str) -> Any:
        return json.loads(self.run("controlplane", "--json", *words).splitlines()[-1])

    def install(self) -> None:
        for name in ("package.json", "package-lock.json"):
            shutil.copy(PARTS / name, self.root / name)
        self.run("npm", "ci", "--no-audit", "--no-fund", "--loglevel=error")
        self.run(
            sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-input",
            "--no-deps", "--require-hashes", "--target", "python", "--requirement", str(PARTS / "requirements.txt"),
        )  # fmt: skip

    def start(self) -> None:
        log = self.root / "up.log"
        up = self.processes.start(["controlplane", "up", "--listen", "127.0.0.1:0"], log, cwd=self.root, env=self.env)
        self.processes.until(up, log, "Ctrl-C stops it.")
        context = json.loads((self.root / ".control-plane" / "context.json").read_text())
        self.env["CONTROL_PLANE_URL"] = context["url"]
        self.env["CONTROL_PLANE_TOKEN"] = context["identities"]["submitter"]["token"]

    def bridge(self, kind: str, name: str) -> None:
        log = self.root / f"{name}.log"
        command = ["controlplane", "bridge", kind, f"{name}.bridge.json"]
        bridge = self.processes.start(command, log, cwd=self.root, env=self.env)
        self.processes.until(bridge, log, "serving")

    def attach_server(self) -> None:
        found = self.command("skill", "import", "mcp", "--install", "--", "node", SERVER)
        expect(found["installed"] and found["actions"] >= 10, "not all tools became actions", json.dumps(found))
        self.bridge("mcp", "everything")

    def call(self) -> None:
        agent = Agent(self)
        expect("everything__echo" in agent.tools, "the agent sees no tool of the server", str(agent.tools))

        echo = agent.call("everything__echo", message="hello")
        expect("hello" in echo["text"] and not echo["isError"], "a harmless call does not run by itself", str(echo))

        faulty = agent.call("everything__echo", message=7)
        expect(faulty["isError"] and "message" in faulty["text"], "a faulty call is not explained", str(faulty))

        agent.ask(ZIP, name="a.gz", data="data:text/plain,hello")
        waiting = self.vote("approve")
        done = agent.answer()
        expect(not done["isError"], "a call does not go on after it was approved", str(done))
        again = agent.call(ZIP, name="a.gz", data="data:text/plain,hello")
        expect(again == done, "a repeated call has another answer", f"{again}\n{done}")
        listed = self.command("execution", "list", "--limit", "100")["items"]
        zips = [it for it in listed if it["executionId"] == waiting]
        expect(len(zips) == 1, "the call is not one execution", str(listed))

        agent.ask(ZIP, name="b.gz", data="data:text/plain,bye")
        self.vote("reject", "--reason", "nobody needs this file")
        refused = agent.answer()
        expect(
            refused["isError"] and "nobody needs this file" in refused["text"],
            "the agent is not told why",
            str(refused),
        )
        agent.close()

    def vote(self, vote: str, *words: str) -> str:
        """Votes on what waits, as a person does, and returns the execution."""
        deadline = time.monotonic() + WITHIN_S
        while not (waiting := self.command("approvals")["items"]):
            expect(time.monotonic() < deadline, "no call waits for a person")
            time.sleep(0.2)
        execution: str = waiting[0]["executionId"]
        self.run("controlplane", "execution", vote, execution, "--yes", *words)
        return execution

    def attach_api(self, port: int = 0) -> None:
        log = self.root / "api.log"
        self.api = self.processes.start(
            [sys.executable, str(PARTS / "api.py"), str(self.notes), str(port)], log, env=self.env
        )
        self.processes.until(self.api, log, "\n")
        self.port = int(log.read_text())
        if port:
            return
        found = self.command("skill", "import", "openapi", "--install", "--private", "--url",
                             f"http://127.0.0.1:{self.port}", str(PARTS / "notes.yaml"))  # fmt: skip
        expect(found["actions"] == 2, "not all operations became actions", json.dumps(found))
        self.bridge("http", "notes")

    def lose_an_answer(self) -> None:
        agent = Agent(self)
        agent.ask("notes__writeNote", body={"text": "hello"})
        self.vote("approve")
        written = agent.answer()
        result = [written["structured"][field] for field in ("status", "body")]
        expect(result == [201, {"text": "hello"}], "the note is not written", str(written))

        agent.ask("notes__writeNote", body={"text": "the power goes"})
        self.vote("approve")
        deadline = time.monotonic() + WITHIN_S
        while "the power goes" not in self.notes.read_text():
            expect(time.monotonic() < deadline, "the API is not called")
            time.sleep(0.1)
        self.processes.forget(self.api)
        lost = agent.answer()
        expect(lost["isError"] and "may have been done" in lost["text"], "nobody learns that it may be done", str(lost))
        self.attach_api(self.port)
        notes = self.notes.read_text().splitlines()
        expect(len(notes) == 2, "a note was written twice", "\n".join(notes))
        read = agent.call("notes__readNote", number=1)
        expect(read["structured"]["body"]["text"] == "the power goes", "the API is not called again", str(read))
        agent.close()


class Agent:
    """An agent in a process of its own. With a command, it calls the tools of the server that this starts."""

    def __init__(self, check: Check, *server: str) -> None:
        self.process = subprocess.Popen(
            [sys.executable, str(PARTS / "agent.py"), *server],
            cwd=check.root,
            env=check.env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.tools = self.answer()

    def ask(self, tool: str, **arguments: Any) -> None:
        assert self.process.stdin
        print(json.dumps({"tool": tool, "arguments": arguments}), file=self.process.stdin, flush=True)

    def answer(self) -> Any:
        assert self.process.stdout
        line = self.process.stdout.readline()
        if not line:
            raise Failed("the agent has ended")
        return json.loads(line)

    def call(self, tool: str, **arguments: Any) -> Any:
        self.ask(tool, **arguments)
        return self.answer()

    def close(self) -> None:
        assert self.process.stdin
        self.process.stdin.close()
        self.process.wait(WITHIN_S)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "debug",
        help="where `controlplane` is (default: target/debug)")  # fmt: skip
    options = parser.parse_args()
    if not node("a server of the Model Context Protocol"):
        print("install Node.js to check this", file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(prefix="tools-") as root:
        check = Check(options.binaries.resolve(), Path(root).resolve())
        parts = [
            ("a control plane is up", check.start),
            ("server and SDK are there", check.install),
            ("a server's tools are attached in two commands", check.attach_server),
            ("an agent's calls run, wait for people, or are refused", check.call),
            ("an HTTP API is attached in two commands", check.attach_api),
            ("an API that dies in a call has done it once", check.lose_an_answer),
        ]
        return 0 if run_parts(parts, check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
