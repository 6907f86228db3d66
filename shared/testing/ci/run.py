#!/usr/bin/env python3
"""Runs the gate, which every change must pass, or with `full` every check.

examples:
  .ci/run --changed        the part of the gate that your changes can affect
  .ci/run tests sdk        a group of the gate, and a single check
  .ci/run full --failed    after a fix, what has not passed yet

Requires Rust, Python 3.11 and, for the end-to-end checks, Node.js. Installs the other tools into the user's cache
directory, starts its servers on free ports, and stops only what it started. Each step's output is kept in target/ci,
and the times of the steps and the slowest tests in target/ci/report.txt.
Exit codes: 0 no step failed, 1 a step failed, 2 usage error.
"""

import argparse
import difflib
import os
import signal
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

import areas
import changes
import steps
from harness import ROOT, Failed
from last_run import LastRun
from references import references
from scheduler import Outcome, Result, Scheduler, Step
from steps import Tier
from summary import summarize
from timing import duration, step_times, write_report

LOGS = ROOT / "target" / "ci"
JUNIT_REPORTS = "target/nextest/*/junit.xml"
FULL = "full"
# More would be faster on a large machine, but the checks' deadlines must also hold on two cores.
SERVERS_MAX = 2


def arguments() -> argparse.Namespace:
    first, _, rest = __doc__.partition("\n")
    parser = argparse.ArgumentParser(
        prog=".ci/run", description=first, epilog=rest, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="`full`, groups or checks (see `full --list`)")
    parser.add_argument("--failed", action="store_true", help="omit the checks that passed when they last ran")
    parser.add_argument("--changed", action="store_true", help="run only what the changed files can affect")
    parser.add_argument("--since", metavar="COMMIT",
        help="like --changed, but compare with this commit (default: the upstream branch, or HEAD)")  # fmt: skip
    parser.add_argument("--list", action="store_true", help="list the selected checks without running them")
    options = parser.parse_intermixed_args()
    known = [FULL, *(name for check in steps.checks() for name in (check.step.name, check.group))]
    for name in options.names:
        if name not in known:
            similar = difflib.get_close_matches(name, known, n=1)
            advice = f"did you mean `{similar[0]}`?" if similar else "`.ci/run full --list` lists the checks and groups"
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
    if tested := change.tested - {changes.SYSTEM_TESTS}:
        print(f"crates to test: {', '.join(sorted(tested))}")
    if selected := areas.selected(change):
        print(f"areas of the system tests: {', '.join(sorted(selected))}")
    return change


def execute(planned: list[Step], last_run: LastRun) -> bool:
    env = {**os.environ, "CARGO_TERM_COLOR": "never", "PYTHONUNBUFFERED": "1"}
    last_run.begin(planned)
    for earlier in ROOT.glob(JUNIT_REPORTS):
        earlier.unlink()
    scheduler = Scheduler(ROOT, LOGS, env, SERVERS_MAX)

    def report(result: Result) -> None:
        last_run.record(result)
        running = ", ".join(it.step.name for it in scheduler.running.values())
        print(f"=== {result.step.name} {result.outcome.value} after {duration(result.elapsed_s)}", end="")
        print(f" (running: {running})" if running else "")
        if result.outcome is not Outcome.BLOCKED:
            print(scheduler.log(result.step).read_text(errors="replace"), end="")
        sys.stdout.flush()

    print(f"steps: {', '.join(step.name for step in planned)}")
    print("to follow a running step: tail -f target/ci/<step>.log", flush=True)
    try:
        results = scheduler.run(planned, report)
    except KeyboardInterrupt:
        print(step_times(list(scheduler.results.values()), time.monotonic() - scheduler.began))
        raise
    elapsed_s = time.monotonic() - scheduler.began
    write_report(LOGS / "report.txt", results, elapsed_s, sorted(ROOT.glob(JUNIT_REPORTS)))
    summarize(results, elapsed_s, scheduler.log)
    return all(result.outcome in (Outcome.PASSED, Outcome.SKIPPED) for result in results)


def main() -> int:
    options = arguments()
    try:
        change = read_change(options.since) if options.changed or options.since else None
    except Failed as failed:
        print(failed, file=sys.stderr)
        return 2
    names = set(options.names) - {FULL}
    selected = steps.select(names, Tier.FULL if FULL in options.names else Tier.GATE, change)
    if change is not None:
        chosen = {check.step.name for check in selected}
        if others := [it.step.name for it in steps.select(names, Tier.FULL, change) if it.step.name not in chosen]:
            print(f"`full` would add: {', '.join(others)}")
    last_run = LastRun(LOGS / "passed.json")
    if options.failed and (passed := [it.step.name for it in selected if last_run.has_passed(it.step)]):
        print(f"not repeated, because they passed when they last ran: {', '.join(passed)}")
        selected = [check for check in selected if check.step.name not in passed]
    if options.list:
        for check in selected:
            print(f"{check.tier.name.lower():<6}{check.group:<12}{check.step.name}")
        return 0
    if not selected:
        print("nothing to check")
        return 0
    # A single check installs its own packages. Before a whole group, that overlaps with the compiler.
    is_whole = all(check.step.name in (it.step.name for it in selected) for check in steps.end_to_end())
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    try:
        return 0 if execute(steps.plan(selected, install_ahead=is_whole), last_run) else 1
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
