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
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "check"))

import changes
import steps
from harness import ROOT, Failed
from references import references
from scheduler import Outcome, Result, Scheduler, Step
from summary import duration, print_times, summarize

LOGS = ROOT / "target" / "ci"
# More would be faster on a large machine, but the checks' deadlines must also hold on two cores.
SERVERS_MAX = 2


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
    try:
        results = scheduler.run(planned, report)
    except KeyboardInterrupt:
        print_times(list(scheduler.results.values()), time.monotonic() - scheduler.began)
        raise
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
