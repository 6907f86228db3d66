#!/usr/bin/env python3
"""Checks each promise on each route, in one deployment.

A route is an adapter in `promises/routes.py`, and a promise is a function over all routes. Whether a call ran is read
from the tool's own record. Exit code 0: every cell passed; 1: one failed.
"""

import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).with_suffix("")))
sys.path.append(str(Path(__file__).resolve().parents[1] / "chaos"))

from deployments import DEPLOYMENTS, Deployment
from harness import expect, run_parts
from routes import ROUTES
from rule_promises import same_verdict, stricter_at_once
from table import Table
from tools import options

PROMISES = {
    "1. For the same caller and history, a rule gives the same verdict and reason": same_verdict,
    "2. A stricter rule applies at once": stricter_at_once,
}


def check(site: Deployment, names: list[str]) -> None:
    routes = {name: ROUTES[name](site) for name in names}
    failures = 0
    for title, promise in PROMISES.items():
        table = Table(site, routes)
        promise(table)
        print(title)
        for name in names:
            wrong = table.failures.get(name, [])
            result = "FAILED" if wrong else "passed"
            print(f"  {name:<12} {result}", *wrong, sep="\n    ", flush=True)
            failures += bool(wrong)
    expect(not failures, f"{failures} cells failed")
    site.run("controlplane", "replay", "--all")


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("deployment", choices=DEPLOYMENTS)
    parser.add_argument("--route", action="append", choices=ROUTES, help="check only this route; repeatable")
    chosen = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="promises-") as root:
        site = DEPLOYMENTS[chosen.deployment](chosen.binaries.resolve(), Path(root).resolve())
        parts = [
            ("the project is deployed", site.deploy),
            ("the promises hold, and the log replays", lambda: check(site, chosen.route or list(ROUTES))),
        ]
        return 0 if run_parts(parts, site.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
