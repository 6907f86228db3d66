"""Prints the end of a run's output: the table of steps, and why steps failed."""

from collections import Counter
from collections.abc import Callable
from pathlib import Path

from scheduler import Outcome, Result, Step
from timing import step_times

# A CI service may keep only the end of the output, so the failed steps' last lines are repeated there. They share
# this number of lines, which leaves room for the table of steps in the last 190.
EXCERPT_LINES = 130
EXCERPT_LINE_CHARS = 400


def summarize(results: list[Result], elapsed_s: float, log: Callable[[Step], Path]) -> None:
    print(f"\n{step_times(results, elapsed_s)}")
    print_failures({it.step.name: log(it.step) for it in results if it.outcome is Outcome.FAILED})
    count = Counter(result.outcome for result in results)
    failed = count[Outcome.FAILED] + count[Outcome.BLOCKED]
    print(f"{count[Outcome.PASSED]} passed, {failed} failed, {count[Outcome.SKIPPED]} skipped")


def print_failures(logs: dict[str, Path]) -> None:
    """Prints the end of each log. What a short log does not use of its share goes to the longer ones."""
    texts = {name: log.read_text(errors="replace") for name, log in logs.items()}
    lines = {name: [line for line in text.splitlines() if line.strip()] for name, text in texts.items()}
    left = EXCERPT_LINES - len(logs)
    for position, name in enumerate(sorted(logs, key=lambda name: len(lines[name]))):
        count = min(len(lines[name]), left // (len(logs) - position))
        left -= count
        print(f"=== {name} failed. The end of target/ci/{logs[name].name}:")
        for line in lines[name][len(lines[name]) - count :]:
            print(line if len(line) <= EXCERPT_LINE_CHARS else f"{line[:EXCERPT_LINE_CHARS]}…")
