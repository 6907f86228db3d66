#!/usr/bin/env python3
"""Runs everything that a change must pass, or a part of it.

Requires Rust, Python 3.11 and, for the end-to-end checks, Node.js. Installs the other tools into the user's cache
directory, starts its servers on free ports, and stops only what it started. Each step's output is kept in target/ci.
Exit codes: 0 no step failed, 1 a step failed, 2 usage error.
"""

import argparse
import difflib
import os
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

import changes
import steps
from harness import ROOT, Failed
from references import references
from scheduler import Outcome, Result, Scheduler, Step

LOGS = ROOT / "target" / "ci"
# More would be faster on a large machine, but the checks' deadlines must also hold on two cores.
SERVERS_MAX = 2
# A CI service may keep only the end of the output, so the failed steps' last lines are repeated there. They share
# this number of lines, which leaves room for the table of steps in the last 190.
EXCERPT_LINES = 130
EXCERPT_LINE_CHARS = 400


def arguments() -> argparse.Namespace:
    first, _, rest = __doc__.partition("\n")
    parser = argparse.ArgumentParser(
        prog=".ci/run", description=first, epilog=rest, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="run only these checks or groups (see --list)")
    parser.add_argument("--changed", action="store_true", help="run only what the changed files can affect")
    parser.add_argument("--since", metavar="COMMIT",
        help="like --changed, but compare with this commit (default: the upstream branch, or HEAD)")  # fmt: skip
    parser.add_argument("--list", action="store_true", help="list the selected checks without running them")
    options = parser.parse_args()
    known = [name for check in (*steps.checks(), *steps.soak()) for name in (check.step.name, check.group)]
    for name in options.names:
        if name not in known:
            similar = difflib.get_close_matches(name, known, n=1)
            advice = f"did you mean `{similar[0]}`?" if similar else "`.ci/run --list` lists the checks and groups"
            parser.error(f"unknown check `{name}`: {advice}")
    return options


def read_change(since: str | None) -> changes.Change | None:
    """Returns the change since a commit, or None if it can affect everything."""
    base = since or changes.default_base()
    paths = changes.changed_paths(base)
    print(f"changed files since {base[:12]}: {len(paths)}")
    crates = changes.workspace_crates()
    change = changes.analyze(paths, crates, references(crates))
    if change.touches(*changes.AFFECT_EVERYTHING):
        print("the build or the checks themselves changed, so everything runs")
        return None
    if change.tested:
        print(f"crates to test: {', '.join(sorted(change.tested))}")
    return change


def duration(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes}:{rest:02}"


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


def summarize(results: list[Result], elapsed_s: float, log: Callable[[Step], Path]) -> None:
    print(f"\n{'step':<16}{'start':>7}{'time':>7}{'CPU':>7}")
    for result in sorted(results, key=lambda result: result.began_s):
        times = "".join(f"{duration(it):>7}" for it in (result.began_s, result.elapsed_s, result.cpu_s))
        print(f"{result.step.name:<16}{times}  {result.outcome.value}")
    print(f"{'total':<23}{duration(elapsed_s):>7}{duration(sum(result.cpu_s for result in results)):>7}\n")
    print_failures({it.step.name: log(it.step) for it in results if it.outcome is Outcome.FAILED})
    count = Counter(result.outcome for result in results)
    failed = count[Outcome.FAILED] + count[Outcome.BLOCKED]
    print(f"{count[Outcome.PASSED]} passed, {failed} failed, {count[Outcome.SKIPPED]} skipped")


def execute(planned: list[Step]) -> bool:
    env = {**os.environ, "CARGO_TERM_COLOR": "never", "PYTHONUNBUFFERED": "1"}
    if env.get("CI"):
        # Incremental compilation only pays off in a checkout that is built again.
        env.setdefault("CARGO_INCREMENTAL", "0")
    scheduler = Scheduler(ROOT, LOGS, env, SERVERS_MAX)

    def report(result: Result) -> None:
        running = ", ".join(it.step.name for it in scheduler.running.values())
        print(f"=== {result.step.name} {result.outcome.value} after {duration(result.elapsed_s)}", end="")
        print(f" (running: {running})" if running else "")
        if result.outcome is not Outcome.BLOCKED:
            print(scheduler.log(result.step).read_text(errors="replace"), end="")
        sys.stdout.flush()

    print(f"steps: {', '.join(step.name for step in planned)}")
    print("to follow a running step: tail -f target/ci/<step>.log", flush=True)
    results = scheduler.run(planned, report)
    summarize(results, time.monotonic() - scheduler.began, scheduler.log)
    return all(result.outcome in (Outcome.PASSED, Outcome.SKIPPED) for result in results)


def main() -> int:
    options = arguments()
    try:
        change = read_change(options.since) if options.changed or options.since else None
    except Failed as failed:
        print(failed, file=sys.stderr)
        return 2
    # The long campaigns run only by name, but are listed with the others.
    campaigns = steps.soak() if options.names or (options.list and change is None) else []
    selected = [
        check
        for check in (*steps.checks(change), *campaigns)
        if not options.names or {check.step.name, check.group} & set(options.names)
        if change is None or check.is_affected(change)
    ]
    if options.list:
        for check in selected:
            print(f"{check.group:<12}{check.step.name}")
        return 0
    if not selected:
        print("nothing to check")
        return 0
    # A single check installs its own packages. Before a whole group, that overlaps with the compiler.
    is_whole = all(check.step.name in (it.step.name for it in selected) for check in steps.end_to_end())
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        return 0 if execute(steps.plan(selected, install_ahead=is_whole)) else 1
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
