#!/usr/bin/env python3
"""Checks that every Rust test in the source is run by `cargo test`.

A test is skipped silently if its crate sets `test = false`, if its file is not a module of any target, or if a `cfg`
attribute excludes it. This script compares the functions that have a test attribute with the tests that the test
binaries list. A test may be ignored only with a reason, and those are printed.

Exit codes: 0 every test runs or is ignored with a reason, 1 one does not.
"""

import json
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A test attribute, further attributes, and the function. Names that a macro supplies begin with `$` and do not match.
TEST = re.compile(r"#\[(?:tokio::)?test\b[^\n]*\n((?:\s*(?:#\[|//|[\w\")]).*\n)*?)\s*(?:pub )?(?:async )?fn (\$?\w+)")


def output(*command: str, cwd: Path = ROOT) -> str:
    return subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True).stdout


def package_of(file: Path) -> Path:
    return next(folder for folder in file.parents if (folder / "Cargo.toml").exists())


def listed() -> Counter[tuple[Path, str]]:
    """The tests that the binaries contain, by package and function name."""
    found: Counter[tuple[Path, str]] = Counter()
    built = output("cargo", "test", "--workspace", "--features", "failpoints", "--no-run", "--message-format=json")
    for line in built.splitlines():
        artifact = json.loads(line)
        if artifact.get("executable") and artifact["profile"]["test"]:
            package = Path(artifact["manifest_path"]).parent
            names = output(artifact["executable"], "--list", cwd=package)
            for test in re.findall(r"^(.+): test$", names, re.MULTILINE):
                found[package, test.rsplit("::", 1)[-1]] += 1
    return found


def main() -> int:
    available, faults = listed(), []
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
