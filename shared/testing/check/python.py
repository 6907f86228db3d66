#!/usr/bin/env python3
"""Checks every Python script with ruff and mypy, using the rules in `.ruff.toml` and `.mypy.ini`.

Both tools are installed at pinned versions and hashes. Exit code 0: all scripts are clean; 1: a script is not, or the
tools cannot be installed.
"""

import subprocess
import sys
from pathlib import Path

from dependencies import virtual_environment
from harness import ROOT, Failed, repository_files

HERE = Path(__file__).resolve().parent
REQUIREMENTS = HERE / "python-requirements.txt"


def apart(names: list[str]) -> list[list[str]]:
    """Groups the scripts so that no group has two with the same name, which mypy would treat as one module."""
    groups: list[dict[str, str]] = []
    for name in names:
        stem = Path(name).stem
        group = next((group for group in groups if stem not in group), None)
        if group is None:
            group = {}
            groups.append(group)
        group[stem] = name
    return [list(group.values()) for group in groups]


def main() -> int:
    names = [str(file.relative_to(ROOT)) for file in repository_files() if file.suffix == ".py"]
    try:
        tools = virtual_environment(REQUIREMENTS) / "bin"
    except Failed as failed:
        print(f"ruff and mypy cannot be installed: {failed}", file=sys.stderr)
        return 1
    commands: list[list[str | Path]] = [[tools / "ruff", "check", "--no-cache", *names]]
    commands += [[tools / "mypy", "--cache-dir", ROOT / "target" / "mypy", *group] for group in apart(names)]
    codes = [subprocess.run(command, cwd=ROOT, check=False).returncode for command in commands]
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())
