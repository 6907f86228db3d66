#!/usr/bin/env python3
"""Checks that every Rust test in the source is in a test binary, and that no test binary is empty.

A test is skipped silently if its crate sets `test = false`, if its file is not a module of any target, or if a `cfg`
attribute excludes it. This script compares the functions that have a test attribute with the tests that the test
binaries list. A test may be ignored only with a reason, and those are printed.

Reads the output of `cargo nextest list --list-type binaries-only --message-format json` from standard input.
Exit codes: 0 the check passed, 1 it failed.
"""

import json
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

from harness import ROOT, Failed, expect

# A test attribute, further attributes, and the function. Names that a macro supplies begin with `$` and do not match.
TEST = re.compile(r"#\[(?:tokio::)?test\b[^\n]*\n((?:\s*(?:#\[|//|[\w\")]).*\n)*?)\s*(?:pub )?(?:async )?fn (\$?\w+)")


def output(*command: str, cwd: Path = ROOT) -> str:
    return subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True).stdout


def package_of(file: Path) -> Path:
    return next(folder for folder in file.parents if (folder / "Cargo.toml").exists())


def listed(binaries: list[dict[str, str]]) -> Counter[tuple[Path, str]]:
    """The tests that the binaries contain, by package and function name."""
    found: Counter[tuple[Path, str]] = Counter()
    packages = json.loads(output("cargo", "metadata", "--format-version=1", "--no-deps"))["packages"]
    directories = {package["id"]: Path(package["manifest_path"]).parent for package in packages}
    for binary in binaries:
        package = directories[binary["package-id"]]
        names = re.findall(r"^(.+): test$", output(binary["binary-path"], "--list", cwd=package), re.MULTILINE)
        expect(names, f"`{binary['binary-id']}` has no test, but takes time to link: set `test = false`")
        found.update((package, test.rsplit("::", 1)[-1]) for test in names)
    return found


def main() -> int:
    try:
        available = listed(list(json.load(sys.stdin)["rust-binaries"].values()))
    except Failed as failed:
        print(failed, file=sys.stderr)
        return 1
    faults = []
    for name in output("git", "ls-files", "--cached", "--others", "--exclude-standard", "*.rs").splitlines():
        file = ROOT / name
        if not file.exists():
            continue
        text = file.read_text(encoding="utf-8")
        if re.search(r"#\[ignore\]", text):
            faults.append(f'{name}: `#[ignore]` has no reason: write `#[ignore = "..."]`')
        for attributes, test in TEST.findall(text):
            if test.startswith("$"):
                continue
            available[package_of(file), test] -= 1
            if available[package_of(file), test] < 0:
                faults.append(f"{name}: `{test}` is in no test binary: check `test = false`, `mod` and `cfg`")
            elif reason := re.search(r'#\[ignore = "(.*)"\]', attributes):
                print(f"{name}: `{test}` is ignored: {reason[1]}")
    for fault in faults:
        print(fault, file=sys.stderr)
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
