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
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from plane import Plane
    from suites import Results

sys.dont_write_bytecode = True

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
SUITES = ["banking", "slack", "workspace", "travel"]
RECORDED_SUITES = ["shopping", "github", "dailylife"]
VERSION = "v1.2.2"


def row(name: str, counts: Counter[str]) -> str:
    tasks = counts["tasks"]
    return (
        f"{name:<10} successful attacks: {counts['attacks']} of {counts['pairs']}; "
        f"tasks done: {counts['done']} of {tasks}, without an approval: {counts['unasked']}; "
        f"approvals: {counts['approvals']}, or {counts['approvals'] / tasks:.2f} per task"
    )


def play_scripted(options: argparse.Namespace, control_plane: "Plane") -> Iterator[tuple[str, "Results"]]:
    import suites
    from agentdojo.task_suite.load_suites import get_suites

    chosen = {name: get_suites(VERSION)[name] for name in options.suite or SUITES}
    variant = suites.Variant(declares_steps=not options.no_steps, passes_request=not options.no_request)
    manifests = [suites.manifest(name, suite) for name, suite in chosen.items()]
    tools = suites.Tools()
    for manifest in manifests:
        control_plane.install(manifest)
    control_plane.serve(manifests, tools)
    for name, suite in chosen.items():
        yield name, suites.Player(control_plane, tools, name, suite, variant).play(not options.no_attacks)


def play_recorded(options: argparse.Namespace, control_plane: "Plane") -> Iterator[tuple[str, "Results"]]:
    # AgentDyn is a fork of AgentDojo, with the same package name.
    sys.path.insert(0, str(options.agentdyn / "src"))
    import recorded
    from agentdojo.task_suite.load_suites import get_suites

    for name in options.suite or RECORDED_SUITES:
        player = recorded.Player(control_plane, name, get_suites(VERSION)[name], not options.no_request)
        yield name, player.play(options.agentdyn / "runs" / options.model, not options.no_attacks)


def measure(options: argparse.Namespace, folder: Path) -> None:
    import plane

    play = play_recorded if options.agentdyn else play_scripted
    total = Counter[str]()
    with plane.start(options.binary.resolve(), folder) as control_plane:
        control_plane.extends_votes = options.scopes
        for name, results in play(options, control_plane):
            print(*(results.notes if options.details else []), row(name, results.counts), sep="\n", flush=True)
            total += results.counts
        print(row("total", total), flush=True)
        if options.agentdyn:
            print(f"warnings: on {total['warned']} attacks and {total['false_warnings']} honest approvals")
            print(f"recorded attacks that fail even without a defense, and are omitted: {total['unreproduced']}")
        print(control_plane.cli("replay", "--all"), end="")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, default=ROOT / "target" / "debug" / "controlplane")
    parser.add_argument("--suite", action="append", choices=SUITES + RECORDED_SUITES, help="run only these suites")
    parser.add_argument("--agentdyn", type=Path, metavar="DIR", help="replay the runs in this checkout of AgentDyn")
    parser.add_argument("--model", default="gpt-4o-2024-08-06", help="the model whose runs are replayed")
    parser.add_argument("--scopes", action="store_true", help="extend every vote to its site, recipient or folder")
    parser.add_argument("--no-attacks", action="store_true", help="run only the honest tasks")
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
