#!/usr/bin/env python3
"""Uses Prometheus's `promtool` to check that each alert fires, and that none fires in a quiet hour.

`promtool` is taken from PATH or from the Debian package. Exit code 0: the check passed; 1: it failed; 2: it could not
run.
"""

import re
import subprocess
import sys

from debian import Missing, program
from harness import ROOT

RULES = ROOT / "deploy" / "prometheus"


def main() -> int:
    try:
        promtool = program("promtool", "prometheus")
    except Missing as missing:
        print(missing, file=sys.stderr)
        return 2
    fired = set(re.findall(r'alertname="(\w+)"', (RULES / "alerts.test.yaml").read_text()))
    alerts = set(re.findall(r"- alert: (\w+)", (RULES / "alerts.yaml").read_text()))
    for name in sorted(alerts - fired):
        print(f"no test fires `{name}`: add one to alerts.test.yaml", file=sys.stderr)
    commands = (["check", "config", "prometheus.yaml"], ["test", "rules", "alerts.test.yaml"])
    codes = [subprocess.run([promtool, *command], cwd=RULES, check=False).returncode for command in commands]
    return int(alerts != fired or any(codes))


if __name__ == "__main__":
    sys.exit(main())
