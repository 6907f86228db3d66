#!/usr/bin/env python3
"""Measures how the cost of adding users and skill versions grows with their number. Requires Linux.

Compares the CPU time of the services and the broker for the first tenth with that for all, and then restarts them.
"""

import argparse
import http.client
import json
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "shared" / "testing" / "check"))
sys.dont_write_bytecode = True

from batches import usage  # noqa: E402
from harness import expect, run_parts  # noqa: E402
from tools import Check  # noqa: E402

MANIFEST = ROOT / "deploy" / "demo" / "skills" / "support.orders.json"


def add_users(check: Check, numbers: range) -> None:
    context = json.loads((check.root / ".control-plane" / "context.json").read_text())
    token = context["identities"]["admin"]["token"]
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    with closing(http.client.HTTPConnection(urlsplit(context["url"]).netloc)) as connection:
        for number in numbers:
            body = {"principalId": f"user-{number}", "type": "user", "roles": ["submitter"]}
            connection.request("POST", "/v1/principal.add", json.dumps(body).encode(), headers)
            response = connection.getresponse()
            expect(response.status < http.HTTPStatus.BAD_REQUEST, "a user was not added", response.read().decode())


def add_versions(check: Check, numbers: range) -> None:
    manifest = json.loads(MANIFEST.read_text())
    manifest["publisher"] = {"id": "development", "provenance": "development"}
    for number in numbers:
        manifest["skill"]["version"] = f"1.0.{number}"
        (check.root / "skill.json").write_text(json.dumps(manifest))
        check.run("controlplane", "skill", "sign", "skill.json", "--out", f"{number}.json")
        check.run("controlplane", "skill", "install", f"{number}.json")


def measure(check: Check, add: Callable[[Check, range], None], total: int) -> None:
    start(check)
    before, _ = usage(check.up.pid)
    costs = []
    for numbers in (range(total // 10), range(total // 10, total)):
        add(check, numbers)
        costs.append(usage(check.up.pid)[0] - before)
        print(f"{numbers.stop}: {costs[-1]:.2f} s of CPU")
    print(f"CPU ratio: {costs[1] / costs[0]:.1f}")
    check.processes.close()
    start(check)


def start(check: Check) -> None:
    began = time.monotonic()
    check.start()
    print(f"startup: {time.monotonic() - began:.1f} s, {usage(check.up.pid)[0]:.2f} s of CPU")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=ROOT / "target" / "quick")
    parser.add_argument("--users", type=int, default=9000, help="a workspace can have 10,000 principals")
    parser.add_argument("--versions", type=int, default=1000)
    options = parser.parse_args()
    if min(options.users, options.versions) < 100:
        parser.error("--users and --versions must be at least 100")
    for name, add, total in (("users", add_users, options.users), ("skill versions", add_versions, options.versions)):
        with tempfile.TemporaryDirectory(prefix="growth-") as root:
            check = Check(options.binaries.resolve(), Path(root).resolve())
            if not run_parts([(f"added {total} {name}", partial(measure, check, add, total))], check.processes):
                return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
