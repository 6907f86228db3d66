"""Finds the files outside its crate that Rust code embeds or reads, such as schemas and pages of the manual."""

import os
import re
from collections.abc import Iterator, Sequence

from changes import Crate
from harness import ROOT, repository_files

RELATIVE_PATH = re.compile(r"(?:\.\./)+[\w-][\w./-]*")
FROM_ROOT = re.compile(r'\brepository_path\("([^"]+)"\)')


def references(crates: Sequence[Crate]) -> Iterator[tuple[str, str]]:
    """Yields each Rust file with each existing path that it mentions."""
    for file in repository_files():
        if file.suffix != ".rs":
            continue
        source = str(file.relative_to(ROOT))
        # Macros resolve a path from the file's directory, and running tests from the crate's.
        bases = [os.path.dirname(source), *(it.directory for it in crates if source.startswith(f"{it.directory}/"))]
        text = file.read_text(encoding="utf-8")
        yield from ((source, target) for target in FROM_ROOT.findall(text))
        for mention in RELATIVE_PATH.findall(text):
            for base in bases:
                target = os.path.normpath(os.path.join(base, mention))
                if not target.startswith("..") and (ROOT / target).exists():
                    yield source, target
