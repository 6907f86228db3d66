#!/usr/bin/env python3
"""Checks a platform that has its own NATS server, with `nats-py` and the CloudEvents SDK as its only clients.

`tutorial` runs the commands of shared/docs/start/platform.md. The other stories check outcomes and views: `failures`
with crashes, backlogs, revocations and an erasure, `features` with corrections, retries, rollbacks, budgets and holds,
`recovery` with restores, and `services` without `up`.

Exit code 0: all checks passed; 1: a check failed.
"""

import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).with_suffix("")))
sys.path.append(str(Path(__file__).resolve().parents[1] / "chaos"))

from harness import run_parts
from platform_failures import Failures
from platform_features import Features
from platform_recovery import Recovery
from platform_services import Services
from platform_tutorial import Tutorial
from tools import options

STORIES: dict[str, type[Tutorial | Failures | Features | Recovery | Services]] = {
    "tutorial": Tutorial,
    "failures": Failures,
    "features": Features,
    "recovery": Recovery,
    "services": Services,
}


def main() -> int:
    parser = options(__doc__)
    parser.add_argument("story", choices=STORIES)
    chosen = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="platform-") as root:
        story = STORIES[chosen.story](chosen.binaries.resolve(), Path(root).resolve())
        return 0 if run_parts(story.parts(), story.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
