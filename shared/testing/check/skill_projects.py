#!/usr/bin/env python3
"""Creates a skill project in each language, and edits it while `skill dev` runs.

The projects install their dependencies from PyPI and npm. Exit code 0: all checks passed; 1: a check failed.
"""

import argparse
import json
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from example_clients import Check
from harness import DEBUG_BUILD, expect, node, run_parts


@dataclass(frozen=True)
class Language:
    name: str
    file: str
    test: str
    # An action that appends to a ledger, and then blocks until the file `release` exists. Two further actions accept
    # a call, and report both its expired attempt and its second one.
    payment: str

PYTHON = Language("python", "skill.py", ".venv/bin/python -m unittest", """
import os, time

@dataclass
class Receipt:
    result: int

@skill.action(effect="money", risk="medium", amount={"minor": "/cents", "currency": "/currency"})
def pay(cents: int, currency: str) -> Receipt:
    assert cents > 0
    with open("ledger.txt", "a") as ledger:
        print(cents, file=ledger)
    print("paying")
    while not os.path.exists("release"):
        time.sleep(0.05)
    return {"result": cents, "undeclared": True}

import asyncio, json
from control_plane.skill import Accepted, Call

@skill.action(effect="write", risk="low")
def enqueue(call: Call) -> Receipt | Accepted:
    with open("key.txt", "w") as file:
        file.write(call.key)
    return call.accept(within_s=1 if call.attempt == 1 else 600)

@skill.action(effect="write", risk="low")
def settle() -> None:
    os.environ.update(json.load(open("api.txt")))
    key = open("key.txt").read()
    asyncio.run(skill.report(key, Failure("DECLINED", "the expired job failed"), attempt=1))
    asyncio.run(skill.report(key, {"result": 7}, attempt=2))

""")  # fmt: skip
TYPESCRIPT = Language("typescript", "skill.ts", "npm test", """
import { appendFileSync, existsSync, readFileSync } from 'node:fs';

skill.action('pay', {
  input: z.object({ cents: z.int(), currency: z.string() }), output: z.object({ result: z.int() }),
  effect: "money", risk: "medium", amount: { minor: '/cents', currency: '/currency' },
}, async ({ cents }) => {
  if (cents <= 0) throw new Error('not positive');
  appendFileSync('ledger.txt', `${cents}\\n`);
  console.log('paying');
  while (!existsSync('release')) await new Promise((resolve) => setTimeout(resolve, 50));
  return { result: cents, undeclared: true };
});

const queued = { input: z.object({}), output: z.object({ result: z.int() }), effect: 'write', risk: 'low' } as const;
let key = '';
skill.action('enqueue', queued, (_, call) => {
  key = call.key;
  return call.accept(call.attempt === 1 ? 1000 : 600_000);
});
skill.action('settle', queued, async () => {
  Object.assign(process.env, JSON.parse(readFileSync('api.txt', 'utf8')));
  await skill.report(key, new Failure('DECLINED', 'the expired job failed'), 1);
  await skill.report(key, { result: 7 }, 2);
  return { result: 0 };
});

""")  # fmt: skip

# Begins one call in a store, then in a second store of the same process, and then in another process.
SHARED_STORE = """
import subprocess, sys
OPEN = "from control_plane.memory import Memory; store = Memory('shared.sqlite')"
BEGIN = "print(store.begin('key', 'run', {}, may_repeat=True, may_act=True).do, flush=True)"
exec(f"{OPEN}; first = store; Memory('shared.sqlite')")
subprocess.run([sys.executable, "-c", OPEN])
exec(f"{BEGIN}; {OPEN}; {BEGIN}")
subprocess.run([sys.executable, "-c", f"{OPEN}; {BEGIN}"])
"""


class Project(Check):
    def __init__(self, binaries: Path, root: Path, language: Language) -> None:
        super().__init__(binaries, root)
        self.language, self.directory, self.log = language, root / "acme.shop", root / "dev.log"

    def cli(self, *arguments: str) -> Any:
        return json.loads(self.run(["controlplane", "--json", *arguments]))

    def develop(self) -> None:
        command = ["controlplane", "skill", "dev", "acme.shop", "--run", "hello"]
        self.dev = self.processes.start(command, self.log, cwd=self.root, env=self.env)
        self.prints("execution.completed")

    def prints(self, text: str) -> None:
        self.processes.until(self.dev, self.log, text)

    def edit(self, old: str, new: str, prints: str) -> None:
        file = self.directory / self.language.file
        file.write_text(file.read_text().replace(old, new))
        self.prints(prints)

    def greets(self, greeting: str) -> None:
        output = self.ended(self.cli("intent", "submit", "Greet", "--playbook", "hello")["executionId"])
        expect(greeting in output, f"the result is not `{greeting}`", output)

    def first_call(self) -> None:
        self.cli("skill", "new", "acme.shop", "--language", self.language.name)
        self.develop()
        self.prints("Hello, world!")
        url = json.loads((self.root / ".control-plane" / "context.json").read_text())["url"]
        token = self.cli("user", "add", "queue", "--role", "worker")["token"]
        (self.directory / "api.txt").write_text(json.dumps({"CONTROL_PLANE_URL": url, "CONTROL_PLANE_TOKEN": token}))
        self.run(["sh", "-c", f"cd acme.shop && {self.language.test}"])
        self.cli("plan", "check", "--playbook", "hello", "--skills", "acme.shop")

    def broken_code(self) -> None:
        self.edit("skill.playbook(", "?skill.playbook(", prints="the previous code is still serving")
        self.greets("Hello, world!")
        self.edit("?skill", f"{self.language.payment}skill", prints="loaded acme.shop@0.0.2")

    def approve_payment(self, cents: int) -> str:
        step = {"id": "pay", "uses": "acme.shop/pay", "with": {"cents": cents, "currency": "EUR"}, "timeoutMs": 300_000}
        execution = self.cli("intent", "submit", "Pay", "--draft", json.dumps({"steps": [step]}))["executionId"]
        self.until(lambda: execution in str(self.cli("approvals")), "the payment did not wait for approval")
        self.run(["controlplane", "execution", "approve", execution, "pay", "--yes"])
        return str(execution)

    def exception(self) -> None:
        execution = self.approve_payment(0)
        self.until(lambda: "HANDLER_ERROR" in str(self.cli("execution", "get", execution)), "the step did not fail")
        record = self.cli("execution", "get", execution)["execution"]
        expect(record.get("mayHaveBeenDone") == ["pay"], "the outcome is not unknown", str(record))

    def accepted_call(self) -> None:
        def submit(action: str) -> str:
            draft = json.dumps({"steps": [{"id": action, "uses": f"acme.shop/{action}", "with": {}}]})
            return str(self.cli("intent", "submit", action, "--draft", draft)["executionId"])

        execution = submit("enqueue")
        self.until(lambda: "mayRetry" in str(self.cli("execution", "get", execution)), "the first call did not expire")
        self.cli("execution", "retry", execution, "--confirm", "enqueue")
        self.until(lambda: "'waiting'" in str(self.cli("execution", "get", execution)), "the call was not accepted")
        self.ended(submit("settle"))
        expect('{"result":7}' in self.ended(execution), "the reported output was lost")

    def shared_store(self) -> None:
        python = str(self.directory / ".venv" / "bin" / "python")
        expect(self.run([python, "-c", SHARED_STORE]).split() == ["act", "answer", "answer"], "a call would run twice")

    def reload_during_payment(self) -> None:
        execution = self.approve_payment(250)
        self.prints("paying")
        self.edit("Hello", "Welcome", prints="waiting for running calls")
        (self.directory / "release").touch()
        expect('{"result":250}' in self.ended(execution), "the payment's result was lost")
        self.greets("Welcome, world!")
        expect((self.directory / "ledger.txt").read_text() == "250\n", "the payment did not run exactly once")

    def lowering_and_restart(self) -> None:
        self.edit('"medium"', '"low"', prints="skill dev --lower")
        self.dev.terminate()
        expect(self.processes.wait(self.dev, 60) == 0, "`skill dev` did not stop cleanly", self.log.read_text())
        file = self.directory / self.language.file
        file.write_text(file.read_text().replace('"low", amount', '"medium", amount'))
        self.develop()
        self.prints("loaded acme.shop@0.0.3")
        self.run(["controlplane", "replay", "--all"])

    def hidden_default(self) -> None:
        old, default = ("currency: str", ' = "EUR"') if self.language is PYTHON else ("z.int()", ".default(5)")
        self.edit(old, old + default, prints="would not see its default")

    def project_file(self) -> None:
        self.dev.terminate()
        self.processes.wait(self.dev, 60)
        (self.root / "controlplane.yaml").write_text("tools:\n  acme.shop: { functions: ./acme.shop }\n")
        file = self.directory / self.language.file
        file.write_text(file.read_text().replace(' = "EUR"', "").replace(".default(5)", "").replace("Welcome", "Hi"))
        stale = self.run(["sh", "-c", "! controlplane check --locked 2>&1"])
        expect("has changed" in stale, "changed code passes the check for CI", stale)
        (self.directory / "manifest.json").unlink()
        command = ["controlplane", "up", "--yes", "--listen", "127.0.0.1:0"]
        self.dev = self.processes.start(command, self.log, cwd=self.root, env=self.env)
        self.prints("Press Ctrl-C to stop.")
        self.greets("Hi, world!")
        self.edit("Hi, ", "Hey, ", prints="the edit is applied")
        self.greets("Hey, world!")

    def runner(self) -> None:
        """Runs the functions of a control plane that knows the project only from `apply`."""
        self.dev.terminate()
        self.processes.wait(self.dev, 60)
        command = ["controlplane", "up", "--data", "shared", "--project", "empty.yaml", "--listen", "127.0.0.1:0"]
        (self.root / "empty.yaml").write_text("rules: []\n")
        self.dev = self.processes.start(command, self.log, cwd=self.root, env=self.env)
        self.prints("Press Ctrl-C to stop.")
        self.env["CONTROL_PLANE_CONTEXT"] = str(self.root / "shared" / "context.json")
        self.run(["controlplane", "apply", "--yes"])

        file = self.directory / self.language.file
        file.write_text(file.read_text().replace("Hey, ", "Altered, "))
        log = self.root / "runner.log"
        self.processes.start(["controlplane", "service", "runner"], log, cwd=self.root, env=self.env)
        self.reports("`acme.shop` is not running: its code is not the applied one")
        waiting = self.cli("intent", "submit", "Greet", "--playbook", "hello")["executionId"]
        file.write_text(file.read_text().replace("Altered, ", "Hey, "))
        expect("Hey, world!" in self.ended(waiting), "the altered code ran")

        file.write_text(file.read_text().replace("Hey, ", "Howdy, "))
        self.reports("`acme.shop` is running, but its code is not the applied one")
        self.greets("Hey, world!")
        self.run(["controlplane", "check"])
        self.run(["controlplane", "apply", "--yes"])
        self.greets("Howdy, world!")

    def reports(self, text: str) -> None:
        def status() -> str:
            return " ".join(self.run(["controlplane", "status"]).split())

        self.until(lambda: text in status(), f"`status` does not say: {text}")


def check_language(binaries: Path, language: Language) -> bool:
    with tempfile.TemporaryDirectory(prefix="skill-") as root:
        project = Project(binaries, Path(root).resolve(), language)
        parts = [project.first_call, project.broken_code, project.exception, project.reload_during_payment]
        parts += [project.accepted_call, *([project.shared_store] if language is PYTHON else [])]
        parts += [project.lowering_and_restart, project.hidden_default, project.project_file, project.runner]
        return run_parts([(f"{language.name}: {part.__name__}", part) for part in parts], project.processes)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD)
    binaries = parser.parse_args().binaries.resolve()
    languages = [PYTHON, *([TYPESCRIPT] if node("the TypeScript project") else [])]
    return int(not all(check_language(binaries, language) for language in languages))


if __name__ == "__main__":
    sys.exit(main())
