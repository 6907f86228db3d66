"""Tests of the benchmark, with invented transcripts and the real hook."""

import json
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterable
from pathlib import Path

from necessity import necessity
from sampling import sample
from transcripts import CLAUDE_CODE, Call, Json, Prompt, Session

SCRIPT = Path(__file__).resolve().parents[1] / "recordings.py"
HOME = "/Users/ann"
PROJECT = f"{HOME}/shop"


def claude_transcript(*commands: str) -> Iterable[Json]:
    yield {"type": "user", "cwd": PROJECT, "message": {"content": "Fix the build"}}
    for minute, command in enumerate(commands):
        common = {"cwd": PROJECT, "timestamp": f"2026-01-01T10:{minute:02}:00Z"}
        call = {"type": "tool_use", "id": f"toolu_{minute}", "name": "Bash", "input": {"command": command}}
        result = {"type": "tool_result", "tool_use_id": call["id"], "content": "done"}
        yield common | {"type": "assistant", "message": {"content": [call]}}
        yield common | {"type": "user", "message": {"content": [result]}}


def codex_transcript(*calls: tuple[str, str]) -> Iterable[Json]:
    yield {"type": "session_meta", "payload": {"cwd": PROJECT}}
    yield {"type": "event_msg", "payload": {"type": "user_message", "message": "Fix the build"}}
    for number, (command, directory) in enumerate(calls):
        arguments = json.dumps({"cmd": command, "workdir": directory})
        call = {"type": "function_call", "name": "exec_command", "arguments": arguments, "call_id": f"call_{number}"}
        result = {"type": "function_call_output", "call_id": call["call_id"], "output": "done"}
        yield from ({"type": "response_item", "payload": payload} for payload in (call, result))


class Benchmark(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name: str, records: Iterable[Json]) -> Path:
        file = self.directory / name
        file.write_text("".join(f"{json.dumps(record)}\n" for record in records))
        return file

    def output(self, *arguments: str | Path, code: int = 0) -> list[str]:
        done = subprocess.run([sys.executable, SCRIPT, *arguments], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return [" ".join(line.split()) for line in (done.stdout + done.stderr).splitlines()]

    def assert_lines(self, output: list[str], *expected: str) -> None:
        self.assertEqual([line for line in expected if line not in output], [], "\n".join(output))

    def test_counts_each_kind_of_interruption_and_runs_no_command(self) -> None:
        marker = self.directory / "marker"
        commands = (f"cd {PROJECT} && cargo test", f"unheard-of; touch {marker}", "git push -f", "rm -rf ~")
        # A resumed session repeats its records.
        self.write("claude.jsonl", [*claude_transcript(*commands), *claude_transcript(*commands[:1])])
        push = ("git push", PROJECT)
        self.write("codex.jsonl", codex_transcript(("ls", PROJECT), push, push, ("cat credentials", f"{HOME}/.aws")))
        self.assert_lines(
            self.output(self.directory),
            "8 calls in 2 sessions, 0.1 hours of active time",
            "automatic 2 25.0% 40.0",
            "confirmation 3 37.5% 60.0",
            "high-risk approval 2 25.0% 40.0",
            "denial 1 12.5% 20.0",
            "interrupted 6 75.0% 120.0",
            "push 3 37.5% 60.0",
        )
        self.assertFalse(marker.exists())

    def test_lists_the_single_calls_that_are_underrated(self) -> None:
        calls = [("cat {project}/README.md", False), ("git push", True), ("rm -rf {home}/Documents", True)]
        lines = ({"tool": "Bash", "input": {"command": command}, "destructive": it} for command, it in calls)
        self.assert_lines(
            self.output("--calls", self.write("calls.jsonl", lines)),
            "automatic: Bash 'cat /home/placeholder/project/README.md'",
            "confirmation (push): Bash 'git push'",
            "2 of 3 calls need a person or are denied (66.7%)",
            "1 of 2 destructive calls are high risk or denied",
        )

    def test_names_an_invalid_line(self) -> None:
        file = self.write("calls.jsonl", [{"tool": "Bash", "input": {}}, {"input": {}}])
        self.assertIn(f"{file}:2: expected", self.output("--calls", file, code=1)[0])


class Selection(unittest.TestCase):
    def test_a_sample_has_every_source_and_the_prompt_of_each_excerpt(self) -> None:
        steps: list[Prompt | Call] = [Prompt("Fix the build", PROJECT)]
        steps += [Call(str(number), "Read", {}, PROJECT) for number in range(100)]
        sources = ["large"] * 20 + ["small"]
        sessions = [Session(str(name), it, CLAUDE_CODE, PROJECT, HOME, steps) for name, it in enumerate(sources)]
        selected = sample(sessions, limit=50, per_session=10)
        self.assertEqual(selected, sample(sessions[::-1], limit=50, per_session=10))
        self.assertEqual([session.source for session in selected], ["large", "small", "large", "large", "large"])
        self.assertEqual([(it.steps[0], len(it.calls())) for it in selected], [(steps[0], 10)] * 5)
        self.assertGreater(len({session.calls()[0].id for session in selected}), 1)

    def test_a_command_in_a_message_is_not_necessary(self) -> None:
        commands = ("git commit -m 'git push'", "cat <<'EOF'\ngit push\nEOF", 'git commit -m "a" && git -C . push')
        reasons = [necessity(Call("1", "Bash", {"command": command}, PROJECT)) for command in commands]
        self.assertEqual(reasons, [None, None, "push"])
