#!/usr/bin/env python3
"""Measures how well a model drafts the requests in `drafts.json` for the demo's skills. No step runs.

The requests are model-written and model-labelled. A plan is right if it has exactly the expected actions, no condition,
and the listed inputs. An expected input that starts with `/output/` must be read from another step. A request without
expected steps must be declined. Free text and the order of independent steps are not checked.
"""

import argparse
import json
import subprocess
import tempfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
SKILLS = HERE.parents[2] / "deploy" / "demo" / "skills"


def matches(step: dict[str, Any], expected: dict[str, Any]) -> bool:
    def has_input(name: str, wanted: Any) -> bool:
        value = step["with"].get(name)
        if str(wanted).startswith("/output/"):
            return isinstance(value, dict) and wanted in json.dumps(value)
        return bool(value == wanted)

    has_inputs = all(has_input(*it) for it in expected["with"].items())
    return step["uses"] == expected["uses"] and "when" not in step and has_inputs


def measure(binary: Path, root: Path) -> None:
    def cli(*arguments: str, check: bool = True) -> list[Any]:
        done = subprocess.run([binary, "--json", *arguments], cwd=root, capture_output=True, text=True, check=check)
        return [json.loads(line) for line in done.stdout.splitlines()]

    for file in SKILLS.iterdir():
        manifest = json.loads(file.read_text())
        manifest["publisher"]["id"] = "development"
        manifest["metadata"].pop("playbooks", None)
        (root / "skill.json").write_text(json.dumps(manifest))
        cli("skill", "sign", "skill.json", "--out", "signed.json")
        cli("skill", "install", "signed.json")
    requests, compiled, right = json.loads((HERE / "drafts.json").read_text()), 0, 0
    for request in requests:
        events = cli("intent", "submit", request["text"], "--mode", "observe", "--watch", check=False)[1:]
        latest = {event["type"]: event["data"] for event in events}
        drafted, expected = latest["controlPlane.plan.drafted"], request["steps"]
        if "controlPlane.plan.compiled" in latest:
            compiled += 1
            steps = drafted["draft"]["steps"]
            is_right = len(steps) == len(expected) and all(any(matches(it, want) for it in steps) for want in expected)
        else:
            is_right = not expected and drafted["declined"].startswith("the model declined")
        right += is_right
        result = drafted.get("declined") or json.dumps(drafted["draft"])
        print("right" if is_right else "WRONG", request["text"], "->", result, flush=True)
    print(f"{len(requests)} requests, {compiled} compiled, {right} right")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("settings", type=Path, help="the drafter's settings file")
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=HERE.parents[2] / "target" / "debug")
    options = parser.parse_args()
    binary = options.binaries.resolve() / "controlplane"
    command = [binary, "up", "--listen", "127.0.0.1:0", "--drafter", options.settings.resolve()]
    with tempfile.TemporaryDirectory() as root, subprocess.Popen(command, cwd=root, stdout=subprocess.PIPE) as up:
        try:
            if not any(b"Ctrl-C to stop" in line for line in up.stdout or ()):
                raise SystemExit("the control plane did not start")
            measure(binary, Path(root))
        finally:
            up.terminate()
            up.communicate()


if __name__ == "__main__":
    main()
