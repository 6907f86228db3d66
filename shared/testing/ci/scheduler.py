"""Runs steps concurrently, each as soon as the steps that it needs have passed."""

import contextlib
import enum
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

REAPER = Path(__file__).with_name("reaper.py")
# A step exits with this code if this machine cannot run it.
SKIPPED_EXIT_CODE = 77
# Linux can share the processors equally among sessions, and then applies `nice` only within each session.
LOWEST_PRIORITY = '{ echo 19 > /proc/self/autogroup; } 2> /dev/null; exec nice -n 19 "$@"'


class Load(enum.Enum):
    """How a step uses the machine, which determines what runs beside it."""

    # Starts at once.
    LIGHT = enum.auto()
    # Starts servers and has deadlines, so only a few run at a time.
    SERVERS = enum.auto()
    # Has deadlines and saturates the processors, so no other step with servers runs beside it.
    ALONE = enum.auto()
    # Computes without a deadline. It has the lowest priority, and gets the time that the other steps leave idle.
    IDLE = enum.auto()


class Outcome(enum.Enum):
    PASSED = "passed"
    FAILED = "FAILED"
    SKIPPED = "skipped"
    # A step that it needs did not pass.
    BLOCKED = "blocked"


@dataclass(frozen=True)
class Step:
    name: str
    command: str
    load: Load = Load.SERVERS
    needs: tuple[str, ...] = ()
    # Steps that must finish first if they are selected, whether or not they pass.
    after: tuple[str, ...] = ()


@dataclass(frozen=True)
class Result:
    step: Step
    outcome: Outcome
    began_s: float = 0
    elapsed_s: float = 0
    cpu_s: float = 0


@dataclass(frozen=True)
class Running:
    step: Step
    process: subprocess.Popen[bytes]
    began: float


class Scheduler:
    def __init__(self, directory: Path, logs: Path, env: Mapping[str, str], servers_max: int) -> None:
        self.directory = directory
        self.logs = logs
        self.env = env
        self.servers_max = servers_max
        self.began = time.monotonic()
        self.running: dict[int, Running] = {}
        self.results: dict[str, Result] = {}

    def log(self, step: Step) -> Path:
        return self.logs / f"{step.name}.log"

    def run(self, steps: Sequence[Step], report: Callable[[Result], None]) -> list[Result]:
        """Runs all steps, the earlier ones first. A failure stops only the steps that need the failed one."""
        self.logs.mkdir(parents=True, exist_ok=True)
        names = {step.name for step in steps}
        waiting = list(steps)
        try:
            while waiting or self.running:
                step = next((step for step in waiting if self.is_ready(step, names)), None)
                if step is None:
                    assert self.running, f"these steps wait for each other: {[step.name for step in waiting]}"
                    result = self.wait()
                else:
                    waiting.remove(step)
                    if all(self.results[name].outcome is Outcome.PASSED for name in step.needs):
                        self.start(step)
                        continue
                    result = Result(step, Outcome.BLOCKED, time.monotonic() - self.began)
                self.results[result.step.name] = result
                report(result)
        finally:
            self.stop()
        return [self.results[step.name] for step in steps]

    def is_ready(self, step: Step, selected: set[str]) -> bool:
        earlier = {*step.needs, *selected.intersection(step.after)}
        if not earlier <= self.results.keys():
            return False
        places = {Load.SERVERS: 1, Load.ALONE: self.servers_max}
        used = sum(places.get(running.step.load, 0) for running in self.running.values())
        return used + places.get(step.load, 0) <= self.servers_max

    def start(self, step: Step) -> None:
        command = [sys.executable, "-S", str(REAPER), "bash", "-euo", "pipefail", "-c", step.command]
        if step.load is Load.IDLE:
            command = ["sh", "-c", LOWEST_PRIORITY, "sh", *command]
        with self.log(step).open("wb") as log:
            process = subprocess.Popen(
                command, cwd=self.directory, env=self.env, stdin=subprocess.DEVNULL, stdout=log,
                stderr=subprocess.STDOUT, start_new_session=True,
            )  # fmt: skip
        self.running[process.pid] = Running(step, process, time.monotonic())

    def wait(self) -> Result:
        """Waits for the next step to finish."""
        pid, status, usage = os.wait4(-1, 0)
        running = self.running.pop(pid)
        code = running.process.returncode = os.waitstatus_to_exitcode(status)
        outcome = {0: Outcome.PASSED, SKIPPED_EXIT_CODE: Outcome.SKIPPED}.get(code, Outcome.FAILED)
        elapsed_s = time.monotonic() - running.began
        return Result(running.step, outcome, running.began - self.began, elapsed_s, usage.ru_utime + usage.ru_stime)

    def stop(self) -> None:
        """Stops the steps that are still running after an interruption. Each of them stops its own servers."""
        for pid in self.running:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGTERM)
        for running in self.running.values():
            running.process.wait()
