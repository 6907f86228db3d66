#!/usr/bin/env python3
"""Checks every Python script with ruff and mypy, using the rules in `.ruff.toml` and `.mypy.ini`.

Both tools are installed in a temporary folder at pinned versions and hashes. Exit code 0: all scripts are clean; 1: a
script is not, or the tools cannot be installed.
"""

import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
REQUIREMENTS = HERE / "python-requirements.txt"


def scripts() -> list[str]:
    """Returns every tracked script, and untracked ones that are not ignored."""
    listed = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "*.py"],
        cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True,
    ).stdout  # fmt: skip
    return [name for name in listed.split("\0") if name and (ROOT / name).is_file()]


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
    names = scripts()
    with tempfile.TemporaryDirectory(prefix="python-") as root:
        tools = Path(root) / "venv" / "bin"
        try:
            subprocess.run([sys.executable, "-m", "venv", tools.parent], check=True)
            subprocess.run([
                tools / "python", "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-input",
                "--no-deps", "--require-hashes", "--requirement", REQUIREMENTS,
            ], check=True)  # fmt: skip
        except subprocess.CalledProcessError as failed:
            print(f"ruff and mypy cannot be installed: {failed}", file=sys.stderr)
            return 1
        commands: list[list[str | Path]] = [[tools / "ruff", "check", "--no-cache", *names]]
        commands += [[tools / "mypy", "--cache-dir", Path(root) / "cache", *group] for group in apart(names)]
        codes = [subprocess.run(command, cwd=ROOT, check=False).returncode for command in commands]
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main())
