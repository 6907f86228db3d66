#!/usr/bin/env python3
"""Runs the drafts of `shared/docs/guides/processes.md`, and compares the effects that their worker recorded.

Exit code 0: all checks passed; 1: a check failed.
"""

import argparse
import json
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

from example_clients import GUIDES, Check
from harness import DEBUG_BUILD, ROOT, expect, run_parts

EXAMPLES = ROOT / "deploy" / "demo" / "processes"
# The time limit for one execution, in seconds.
RUN_WITHIN_S = 900


def draft(name: str) -> str:
    text = (EXAMPLES / f"{name}.yaml").read_text()
    expect(text in (GUIDES / "processes.md").read_text(), f"the guide does not show the current {name}.yaml")
    return text


class Examples(Check):
    def cli(self, *arguments: str) -> Any:
        return json.loads(self.run(["controlplane", "--json", *arguments]))

    def start(self) -> None:
        self.project, log = self.root / "acme.ops", self.root / "dev.log"
        self.cli("skill", "new", "acme.ops")
        shutil.copy(EXAMPLES / "skill.py", self.project)
        self.dev = self.processes.start(["controlplane", "skill", "dev", "acme.ops"], log, cwd=self.root, env=self.env)
        self.processes.until(self.dev, log, "loaded acme.ops@")

    def submit(self, text: str) -> str:
        (self.project / "effects.txt").write_text("")
        (self.root / "draft.yaml").write_text(text)
        return str(self.cli("intent", "submit", "Run the example", "--draft", "draft.yaml")["executionId"])

    def finish(self, execution: str, status: str) -> list[str]:
        """Waits for the execution to end with this status, and returns the effects."""
        command = ["controlplane", "execution", "watch", execution]
        watch = self.processes.start(command, self.root / "watch.txt", cwd=self.root, env=self.env)
        self.processes.wait(watch, RUN_WITHIN_S)
        record = self.cli("execution", "get", execution)["execution"]
        expect(record["status"] == status, f"the status is not `{status}`", str(record.get("failure")))
        expect("warnings" not in record, "the compiler warns about the plan", str(record.get("warnings")))
        return (self.project / "effects.txt").read_text().splitlines()

    def causes(self, text: str, status: str, *effects: str) -> None:
        found = self.finish(self.submit(text), status)
        expect(found == list(effects), f"expected the effects {effects}", str(found))

    def await_approval(self, execution: str) -> None:
        self.until(lambda: execution in str(self.cli("approvals")), "the batch did not wait for approval")

    def trip(self) -> None:
        booked = ["book flight Venice", "book hotel Venice"]
        self.causes(draft("trip"), "failed", *booked, "cancel hotel-Venice", "cancel flight-Venice")

    def fulfillment(self) -> None:
        self.causes(draft("fulfillment"), "completed", "reserve lamp 1", "reserve bulb 4", "ship parcel A-1001")

    def offboarding(self) -> None:
        note = "note Collect the badge: the badge system is offline"
        self.causes(draft("offboarding"), "completed", "revoke mail E-204", note)

    def canary(self) -> None:
        self.causes(draft("canary"), "failed", "deploy 2.0 5", "cancel 2.0-5")
        self.causes(draft("canary").replace("2.0", "2.1"), "completed", "deploy 2.1 5", "deploy 2.1 100")

    def branches(self) -> None:
        self.causes(draft("branches"), "completed", "ship freight X-2002", "note freight-X-2002")
        self.causes(draft("branches").replace("X-", "A-"), "completed", "ship parcel A-2002", "note parcel-A-2002")

    def payouts(self) -> None:
        closed = self.project / "account-40.closed"
        closed.touch()
        execution = self.submit(draft("payouts"))
        self.await_approval(execution)
        self.cli("execution", "reject", execution, "pay-17", "--reason", "duplicate invoice", "--yes")
        shown = self.run(["controlplane", "execution", "approve", execution, "pay", "--yes"])
        expect("account-999" in shown and "484.83 EUR" in shown, "the approver saw no full list or total", shown[-900:])
        expect(len(self.finish(execution, "failed")) == 998, "the other payments did not continue")
        closed.unlink()
        self.cli("execution", "retry", execution)
        paid = sorted(line.split()[1] for line in self.finish(execution, "completed"))
        expect(paid == sorted(f"account-{it}" for it in range(1000) if it != 17), "not every account was paid once")

    def offline(self) -> None:
        command = ["plan", "check", "--skills", "acme.ops"]
        report = self.cli(*command, str(EXAMPLES / "offboarding.yaml"), "--fail", "badge")
        expect(report["started"] == ["last_day", "badge", "mail", "report"], "the branch did not run", str(report))
        outputs = json.dumps({"due": {"result": [{"account": "a", "cents": 5}] * 2}})
        report = self.cli(*command, str(EXAMPLES / "payouts.yaml"), "--outputs", outputs)
        expect((report["verdict"], report["started"]) == ("assist", ["due", "pay-0", "pay-1"]), "wrong dry run")

    def replay(self) -> None:
        self.run(["controlplane", "replay", "--all"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD)
    with tempfile.TemporaryDirectory(prefix="processes-") as root:
        it = Examples(parser.parse_args().binaries.resolve(), Path(root).resolve())
        parts = [it.start, it.trip, it.fulfillment, it.offboarding, it.canary, it.branches, it.payouts]
        return int(not run_parts([(part.__name__, part) for part in (*parts, it.offline, it.replay)], it.processes))


if __name__ == "__main__":
    sys.exit(main())
