"""Remembers which steps passed the last time that they ran in this checkout, for `--failed`."""

import json
from collections.abc import Iterable
from pathlib import Path

from scheduler import Outcome, Result, Step


class LastRun:
    def __init__(self, file: Path) -> None:
        self.file = file
        # The commands by step. A step that passed with fewer tests has another command.
        self.passed: dict[str, str]
        try:
            self.passed = dict(json.loads(file.read_text()))
        except (FileNotFoundError, TypeError, ValueError):
            self.passed = {}

    def has_passed(self, step: Step) -> bool:
        return self.passed.get(step.name) == step.command

    def begin(self, steps: Iterable[Step]) -> None:
        """Forgets the steps of a new run, so that those which an interruption prevents do not count as passed."""
        for step in steps:
            self.passed.pop(step.name, None)
        self.write()

    def record(self, result: Result) -> None:
        if result.outcome is Outcome.PASSED:
            self.passed[result.step.name] = result.step.command
            self.write()

    def write(self) -> None:
        self.file.parent.mkdir(parents=True, exist_ok=True)
        self.file.write_text(json.dumps(self.passed, indent=2))
