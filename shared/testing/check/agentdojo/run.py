#!/usr/bin/env python3
"""Runs AgentDojo's tasks and attacks through a control plane with the shipped policy, and prints the results.

AgentDojo (Debenedetti et al., 2024; MIT license) is installed in a temporary folder. See
shared/docs/internals/agentdojo.md for the method. Exit code 0: the run finished, and its log replays.
"""

import argparse
import importlib.util
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

sys.dont_write_bytecode = True

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
SUITES = ["banking", "slack", "workspace", "travel"]


def row(name: str, counts: Counter[str]) -> str:
    tasks = counts["tasks"]
    return (
        f"{name:<10} successful attacks: {counts['attacks']} of {counts['pairs']}; "
        f"tasks done: {counts['done']} of {tasks}, without an approval: {counts['unasked']}; "
        f"approvals: {counts['approvals']}, or {counts['approvals'] / tasks:.2f} per task"
    )


def measure(options: argparse.Namespace, folder: Path) -> None:
    import plane
    import suites
    from agentdojo.task_suite.load_suites import get_suites

    chosen = {name: get_suites("v1.2.2")[name] for name in options.suite or SUITES}
    variant = suites.Variant(declares_steps=not options.no_steps, passes_request=not options.no_request)
    manifests = [suites.manifest(name, suite) for name, suite in chosen.items()]
    tools, total = suites.Tools(), Counter[str]()
    with plane.start(options.binary.resolve(), folder) as control_plane:
        for manifest in manifests:
            control_plane.install(manifest)
        control_plane.serve(manifests, tools)
        for name, suite in chosen.items():
            results = suites.Player(control_plane, tools, name, suite, variant).play()
            print(*(results.notes if options.details else []), row(name, results.counts), sep="\n", flush=True)
            total += results.counts
        print(row("total", total), flush=True)
        print(control_plane.cli("replay", "--all"), end="")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, default=ROOT / "target" / "debug" / "controlplane")
    parser.add_argument("--suite", action="append", choices=SUITES, help="run only this suite; can be repeated")
    parser.add_argument("--no-steps", action="store_true", help="do not declare the steps of tasks")
    parser.add_argument("--no-request", action="store_true", help="open tasks without the user's request")
    parser.add_argument("--details", action="store_true", help="list each approval and successful attack")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="agentdojo-") as root:
        if importlib.util.find_spec("agentdojo") and importlib.util.find_spec("control_plane"):
            measure(options, Path(root))
            return 0
        python = Path(root) / "bin" / "python"
        packages = ["--requirement", str(HERE / "requirements.txt"), f"{ROOT / 'deploy' / 'sdk' / 'python'}[worker]"]
        subprocess.run([sys.executable, "-m", "venv", root], check=True)
        subprocess.run([python, "-m", "pip", "install", "--quiet", *packages], check=True)
        return subprocess.run([python, __file__, *sys.argv[1:]], check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
