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

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "deploy" / "demo" / "clients"))
sys.dont_write_bytecode = True

from check import Check, expect, node, run_parts  # noqa: E402


@dataclass(frozen=True)
class Language:
    name: str
    file: str
    test: str
    # An action that appends to a ledger, and then blocks until the file `release` exists.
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

""")  # fmt: skip
TYPESCRIPT = Language("typescript", "skill.ts", "npm test", """
import { appendFileSync, existsSync } from 'node:fs';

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

""")  # fmt: skip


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


def check_language(binaries: Path, language: Language) -> bool:
    with tempfile.TemporaryDirectory(prefix="skill-") as root:
        project = Project(binaries, Path(root).resolve(), language)
        parts = [project.first_call, project.broken_code, project.exception, project.reload_during_payment]
        parts += [project.lowering_and_restart, project.hidden_default]
        return run_parts([(f"{language.name}: {part.__name__}", part) for part in parts], project.processes)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "debug")
    binaries = parser.parse_args().binaries.resolve()
    languages = [PYTHON, *([TYPESCRIPT] if node("the TypeScript project") else [])]
    return int(not all(check_language(binaries, language) for language in languages))


if __name__ == "__main__":
    sys.exit(main())
