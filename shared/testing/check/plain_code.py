#!/usr/bin/env python3
"""Rejects two constructs in the product's Rust code that hide what it does, and that Clippy has no lint for."""

import re
import sys

from harness import ROOT, repository_files

RULES = (
    (re.compile(r"^ *let \([^=;]*\)(?:: [^=;]+)? =\s+\(", re.MULTILINE), "write one binding per line"),
    (re.compile(r"\.filter\(\|_\|"), "state the condition with `if` or `let … else`"),
)


def main() -> int:
    findings = []
    for file in repository_files():
        path = file.relative_to(ROOT)
        if path.suffix != ".rs" or {"tests", "testing"} & set(path.parts):
            continue
        product, _, _ = file.read_text(encoding="utf-8").partition("#[cfg(test)]\nmod tests {")
        for pattern, advice in RULES:
            for found in pattern.finditer(product):
                line = product.count("\n", 0, found.start()) + 1
                findings.append(f"{path}:{line}: {advice}")
    for finding in findings:
        print(finding, file=sys.stderr)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
