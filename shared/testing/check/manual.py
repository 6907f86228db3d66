#!/usr/bin/env python3
"""Checks the links in all Markdown files, and runs the tutorials in shared/docs/start.

`links` verifies that every relative link and anchor resolves, that the manual's index links to every page, and that
every path to a manual page in the repository exists.

`tutorials` runs each tutorial in its own temporary directory, and starts `controlplane up` on free ports where the
reader does. The `sh` blocks run in order in one shell. A `text` block lists lines that the preceding block must print,
in order, where `…` matches anything. `shell` blocks are not run. The tutorials download packages from npm and PyPI, as
they do for a reader. The check stops only the processes that it started.

Exit code 0: all checks passed; 1: a check failed.
"""

import argparse
import json
import os
import re
import secrets
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from urllib.parse import unquote

from example_clients import Check
from harness import (
    DEBUG_BUILD,
    ROOT,
    Failed,
    Processes,
    blocks_of,
    expect,
    missing_of,
    node,
    repository_files,
    run_parts,
)

PARTS = ("links", "tutorials")
MANUAL = ROOT / "shared" / "docs"
INDEX = MANUAL / "README.md"
TUTORIALS = MANUAL / "start"

FENCED_CODE = re.compile(r"^ *(`{3,}|~{3,})[^`\n]*\n.*?^ *\1[`~]* *$", re.MULTILINE | re.DOTALL)
INLINE_CODE = re.compile(r"(?<!`)(`+)(?!`)(?:(?!\n\n).)+?(?<!`)\1(?!`)", re.DOTALL)
# The target of an inline link or image, a reference definition, or an HTML attribute.
LINK = re.compile(r'(?:\]\(\s*<?|^ {0,3}\[[^\]^]+\]: +<?|\b(?:href|src)=")([^\s<>")]+)', re.MULTILINE)
EXTERNAL = re.compile(r"[a-z][a-z0-9+.-]*:|//", re.IGNORECASE)
HEADING = re.compile(r"^#{1,6} +(.+?)(?: +#+)? *$", re.MULTILINE)
HTML_ANCHOR = re.compile(r'<a (?:id|name)="([^"]+)"')
MANUAL_PATH = re.compile(r"shared/docs/[\w/-]+\.md(?:#[\w-]+)?")


def without(code: re.Pattern[str], text: str) -> str:
    """Removes code from Markdown, and preserves the line numbers."""
    return code.sub(lambda match: " " + "\n" * match[0].count("\n"), text)


def location(file: Path, match: re.Match[str]) -> str:
    line = match.string.count("\n", 0, match.end()) + 1
    return f"{file.relative_to(ROOT)}:{line}"


@cache
def anchors(page: Path) -> set[str]:
    """Returns a page's anchors as GitHub generates them. Repeated headings get the suffixes -1, -2 and so on."""
    text = without(FENCED_CODE, page.read_text())
    found = set(HTML_ANCHOR.findall(text))
    seen: Counter[str] = Counter()
    for heading in HEADING.findall(text):
        label = re.sub(r"\]\([^)]*\)", "", heading)
        slug = re.sub(r"[^\w -]", "", label.lower()).replace(" ", "-")
        found.add(f"{slug}-{seen[slug]}" if seen[slug] else slug)
        seen[slug] += 1
    return found


def links(page: Path) -> Iterator[tuple[str, str]]:
    """Yields the location and the target of each relative link."""
    for match in LINK.finditer(without(INLINE_CODE, without(FENCED_CODE, page.read_text()))):
        if not EXTERNAL.match(match[1]):
            yield location(page, match), match[1]


def resolve(page: Path, target: str) -> tuple[Path, str]:
    """Returns the path and the anchor that a link refers to. A leading slash is the root of the repository."""
    path, _, anchor = map(unquote, target.partition("#"))
    if not path:
        return page, anchor
    base = ROOT if path.startswith("/") else page.parent
    return Path(os.path.normpath(base / path.lstrip("/"))), anchor


def check_links() -> None:
    files = repository_files()
    existing = {path for file in files for path in (file, *file.parents) if path.is_relative_to(ROOT)}
    pages = [file for file in files if file.suffix == ".md"]
    problems: list[str] = []

    def verify(where: str, page: Path, target: str) -> None:
        path, anchor = resolve(page, target)
        if path not in existing:
            problems.append(f"{where}: file not found: {target}")
        elif anchor and path.suffix == ".md" and anchor not in anchors(path):
            problems.append(f"{where}: anchor not found: {target}")

    for page in pages:
        for where, target in links(page):
            verify(where, page, target)
    for file in files:
        for match in MANUAL_PATH.finditer(file.read_text(errors="replace")):
            verify(location(file, match), file, f"/{match[0]}")
    indexed = {INDEX} | {resolve(INDEX, target)[0] for _, target in links(INDEX)}
    for page in pages:
        if page.is_relative_to(MANUAL) and page not in indexed:
            problems.append(f"{page.relative_to(ROOT)}: not linked from {INDEX.relative_to(ROOT)}")
    expect(not problems, "broken or missing links", "\n".join(problems))


class Tutorial(Check):
    """Enters a tutorial's commands into a shell, one block at a time."""

    def __init__(self, page: Path, binaries: Path, checkout: Path) -> None:
        # A tutorial's directory is inside a checkout, so that it can install the SDK from `../shared/sdk`.
        for name in ("deploy", "shared"):
            (checkout / name).symlink_to(ROOT / name)
        (checkout / "tutorial").mkdir()
        super().__init__(binaries, checkout / "tutorial")
        self.page = page

    def follow(self) -> bool:
        """Runs the tutorial. Returns False if it is skipped because Node.js is missing."""
        blocks = blocks_of(self.page)
        expect(blocks, f"{self.page.relative_to(ROOT)} has no `sh` blocks")
        if any("npx " in commands for _, commands, _ in blocks) and not node(self.page.name):
            return False
        binary = self.binaries / "controlplane"
        expect(binary.is_file(), f"{binary} not found: run `cargo build --bin controlplane`")
        up_log, log, script = (self.root.parent / name for name in ("up.log", "shell.log", "commands"))
        up_line = self.page.read_text().splitlines().index("controlplane up")
        up = None

        os.mkfifo(script)
        # Opening a FIFO for both reading and writing does not block until the shell opens it.
        with script.open("r+b", buffering=0) as terminal:
            shell = self.processes.start(["bash", "-euo", "pipefail", str(script)], log, cwd=self.root, env=self.env)
            submitted = 0
            for where, commands, wanted in blocks:
                if up is None and int(where.rpartition(":")[2]) > up_line:
                    command = ["controlplane", "up", "--listen", "127.0.0.1:0"]
                    up = self.processes.start(command, up_log, cwd=self.root, env=self.env)
                    self.processes.until(up, up_log, "Ctrl-C")
                start, mark = log.stat().st_size, secrets.token_hex(8)
                terminal.write(f"{commands}echo {mark}\n".encode())
                try:
                    self.processes.until(shell, log, mark)
                    output = log.read_bytes()[start:].decode().partition(mark)[0]
                    missing = missing_of(wanted, output)
                    expect(missing is None, f"expected line not printed: {missing}")
                    if "intent submit" in commands or "execution approve" in commands:
                        submitted += commands.count("intent submit")
                        self.settle(submitted, approved="execution approve" in commands)
                except Failed as error:
                    # The first line is the reason. The rest repeats the output of all blocks.
                    reason = f"exit code {shell.returncode}" if shell.returncode else str(error).splitlines()[0]
                    output = log.read_bytes()[start:].decode().partition(mark)[0]
                    logs = "".join(f"\n{file.name}:\n{file.read_text()}" for file in sorted(self.root.glob("*.log")))
                    raise Failed(f"{where}: {reason}\n{commands}\n{output}{logs}") from None
        return True

    def settle(self, submitted: int, *, approved: bool) -> None:
        """Waits until the read model shows every execution as finished or, before an approval, as blocked.

        A reader pauses between blocks. Without this wait, the next block would race with the control plane.
        """
        statuses = ["completed", "failed", "rejected", *([] if approved else ["blocked"])]
        command = ["controlplane", "--json", "execution", "list", *(f"--status={status}" for status in statuses)]
        self.until(lambda: json.loads(self.run(command))["total"] == submitted, "the executions did not settle")


def check_tutorial(page: Path, binaries: Path) -> bool:
    with tempfile.TemporaryDirectory(prefix="manual-") as checkout:
        tutorial = Tutorial(page, binaries, Path(checkout).resolve())
        return run_parts([(str(page.relative_to(ROOT)), tutorial.follow)], tutorial.processes)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"{' or '.join(PARTS)} (default: both)")
    parser.add_argument("--binaries", type=Path, metavar="DIR", default=DEBUG_BUILD,
        help="the directory that contains `controlplane` (default: target/debug)")  # fmt: skip
    options = parser.parse_args()
    for part in options.parts:
        if part not in PARTS:
            parser.error(f"unknown part `{part}`: use {' or '.join(PARTS)}")
    options.parts = options.parts or PARTS
    options.binaries = options.binaries.resolve()
    return options


def main() -> int:
    options = arguments()
    passed: list[bool] = []
    if "links" in options.parts:
        passed.append(run_parts([("links", check_links)], Processes()))
    if "tutorials" in options.parts:
        # That tutorial needs several terminals, so `platform_story.py` runs it.
        pages = [it for it in sorted(TUTORIALS.glob("*.md")) if it.name != "platform.md"]
        passed += [check_tutorial(page, options.binaries) for page in pages]
    return 0 if passed and all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
