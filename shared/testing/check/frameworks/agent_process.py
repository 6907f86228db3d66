"""Runs an agent in its own process."""

import json
import subprocess
from concurrent.futures import Future, ThreadPoolExecutor, wait

from harness import expect
from tools import WITHIN_S, Check


class Agent:
    """A framework's process. `python_agent.py` describes its line protocol."""

    def __init__(self, check: Check, name: str, command: list[str]) -> None:
        self.log = check.root / f"{name}.log"
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                command, cwd=check.root, env=check.env, start_new_session=True,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
            )  # fmt: skip
        check.processes.started.append(self.process)
        self.reader = ThreadPoolExecutor(1)
        self.ready = self.reader.submit(self.read)

    def run(self, request: object) -> Future[str]:
        assert self.process.stdin
        self.process.stdin.write(json.dumps(request).encode() + b"\n")
        self.process.stdin.flush()
        return self.reader.submit(self.read)

    def read(self) -> str:
        assert self.process.stdout
        line = self.process.stdout.readline()
        expect(line, "the agent exited", self.log.read_text())
        response = json.loads(line)
        expect("answer" in response, "the framework raised an exception", response.get("exception", ""))
        return str(response["answer"])


def answer_of(run: Future[str]) -> str:
    expect(wait([run], WITHIN_S).done, f"the run did not end within {WITHIN_S} s")
    return run.result()
