#!/usr/bin/env python3
"""Checks each promise on each route, in one deployment.

A route is an adapter in `promises/routes.py`, and a promise is a function over all routes. Whether a call ran is read
from the tool's own record. Exit code 0: every cell passed; 1: one failed.
"""

import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).with_suffix("")))
sys.path.append(str(Path(__file__).resolve().parents[1] / "chaos"))

import bursts
from call_promises import (
    caller_learns_result,
    no_repeat_without_a_person,
    nothing_after_a_stop,
    one_outcome,
    runs_as_approved,
)
from deployments import DEPLOYMENTS, Deployment
from harness import expect, run_parts
from people_promises import nothing_after_removal, only_the_audience_reads
from routes import ROUTES
from rule_promises import same_verdict, stricter_at_once
from table import Call, Table
from tool_promises import unaffected_by_other_tools
from tools import options

# The ninth promise is first, because it reads every list. The second is last, because it leaves an edit incomplete.
PROMISES = {
    9: ("Only a call's audience reads its arguments and results", only_the_audience_reads),
    1: ("For the same caller and history, a rule gives the same verdict and reason", same_verdict),
    3: ("Nothing more is sent once a hold, revocation or cancellation has returned", nothing_after_a_stop),
    4: ("A message that may have been sent is not repeated without a person", no_repeat_without_a_person),
    5: ("What runs is what was approved", runs_as_approved),
    6: ("The caller, the log and the console state the same outcome, and it is true", one_outcome),
    7: ("One broken or slow tool affects no other tool", unaffected_by_other_tools),
    8: ("A caller can find its request and learn its result, also if it was refused", caller_learns_result),
    10: ("A person who was removed can do nothing", nothing_after_removal),
    2: ("A stricter rule applies at once", stricter_at_once),
}
ABOUT_CALLS = (3, 4, 5, 6)


def check(site: Deployment, names: list[str], promises: list[int], executions: set[str]) -> None:
    """Adds the executions of its calls to `executions`."""
    routes = {name: ROUTES[name](site) for name in names}
    failures = 0
    shared_calls: list[Call] = []
    for number in promises:
        title, promise = PROMISES[number]
        table = Table(site, routes, shared_calls)
        promise(table)
        executions.update(*table.executions.values())
        print(f"{number}. {title}")
        for name in names:
            wrong = table.failures.get(name, [])
            exemption = table.exemptions.get(name)
            result = f"does not apply: {exemption}" if exemption else "FAILED" if wrong else "passed"
            print(f"  {name:<12} {result}", *wrong, sep="\n    ", flush=True)
            failures += bool(wrong)
    expect(not failures, f"{failures} cells failed")


def check_during_bursts(site: Deployment, names: list[str], promises: list[int], executions: set[str]) -> None:
    with bursts.in_background(site):
        check(site, names, promises, executions)


def replay(site: Deployment, targets: set[str]) -> None:
    for target in sorted(targets):
        site.run("controlplane", "replay", target)


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("deployment", choices=DEPLOYMENTS)
    parser.add_argument("--route", action="append", choices=ROUTES, help="check only this route; repeatable")
    parser.add_argument("--promise", action="append", type=int, choices=PROMISES, help="check only this promise")
    parser.add_argument("--burst", action="store_true", help="check bursts, and the promises about calls during them")
    chosen = parser.parse_args()
    routes = chosen.route or list(ROUTES)
    promises = chosen.promise or list(ABOUT_CALLS if chosen.burst else PROMISES)
    with tempfile.TemporaryDirectory(prefix="promises-") as root:
        site = DEPLOYMENTS[chosen.deployment](chosen.binaries.resolve(), Path(root).resolve())
        site.has_board = 9 in promises
        made: set[str] = set()
        parts: list[tuple[str, Callable[[], None]]] = [("the project is deployed", site.deploy)]
        if chosen.burst:
            # The number of background calls has no bound, so the whole log is replayed before they start.
            parts += [
                ("a burst waits instead of failing", partial(bursts.each_call_runs_once, site)),
                ("the log replays", partial(replay, site, {"--all"})),
                ("the promises hold", partial(check_during_bursts, site, routes, promises, made)),
                ("their calls replay", partial(replay, site, made)),
            ]
        else:
            parts += [
                ("the promises hold", partial(check, site, routes, promises, made)),
                ("the log replays", partial(replay, site, {"--all"})),
            ]
        return 0 if run_parts(parts, site.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
