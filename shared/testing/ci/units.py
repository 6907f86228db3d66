"""Reads a Cargo build directory as units: the files of one compiler run, and the sources that it read."""

import hashlib
import os
import re
import struct
from dataclasses import dataclass, field
from pathlib import Path

FINGERPRINTS = ".fingerprint"
# Cargo names all files of one unit after the same hash.
NAME = re.compile(r"(.+)-([0-9a-f]{16})(?:\..+)?")


@dataclass
class Unit:
    package: str
    # Relative to the build directory.
    paths: list[Path] = field(default_factory=list)


def read_units(build: Path) -> dict[str, Unit]:
    """Returns the units by hash."""
    found = {name[2]: Unit(name[1]) for it in build.glob(f"{FINGERPRINTS}/*") if (name := NAME.fullmatch(it.name))}
    for folder in (FINGERPRINTS, "deps", "build"):
        for path in build.glob(f"{folder}/*"):
            name = NAME.fullmatch(path.name)
            if name and name[2] in found:
                found[name[2]].paths += [it.relative_to(build) for it in (path, *path.rglob("*"))]
    return found


def content_hash(source: Path) -> str | None:
    """Hashes a file, or the names in a directory. Returns None if it does not exist."""
    try:
        content = "/".join(sorted(os.listdir(source))).encode() if source.is_dir() else source.read_bytes()
    except (FileNotFoundError, NotADirectoryError):
        return None
    return hashlib.sha256(content).hexdigest()


def sources_of(unit: Unit, build: Path, root: Path) -> dict[str, str] | None:
    """Returns the hashes of what a workspace unit was compiled from, or None if no other checkout can use the unit."""
    listing = next((build / it for it in unit.paths if is_source_listing(it)), None)
    record = next((build / it for it in unit.paths if is_source_record(it)), None)
    if listing is None or record is None:
        return None
    text = listing.read_text()
    # Cargo does not notice when a variable that it sets itself, such as CARGO_MANIFEST_DIR, has another value.
    if any(str(root) in line for line in text.splitlines() if line.startswith("# env-dep:")):
        return None
    sources = set()
    for name in re.findall(r"^([^#\n].*):$", text, re.MULTILINE):
        source = Path(os.path.normpath(root / name.replace("\\ ", " ")))
        if not source.is_relative_to(root) or ".git" in source.relative_to(root).parts:
            return None
        sources.add(source)
        # An absolute path comes from a macro that embeds a whole directory, so a new file there matters too.
        if os.path.isabs(name) and source.parent != root:
            sources.add(source.parent)
    # Cargo gives its record the time at which the compiler started.
    started_ns = record.stat().st_mtime_ns
    hashes = {}
    for source in sources:
        # Hash first, so that the check of the time also covers an edit at this moment.
        content = content_hash(source)
        if content is None or changed_at_ns(source, root) >= started_ns:
            return None
        hashes[str(source.relative_to(root))] = content
    return hashes or None


def changed_at_ns(source: Path, root: Path) -> int:
    """Returns when a source was written or moved into place. Cargo misses a move, which keeps the modification time."""
    folders = [it.stat() for it in source.parents if root in it.parents]
    # Adding a file sets both times of a directory, whereas moving the directory sets only one.
    moves = [it.st_ctime_ns for it in folders if it.st_ctime_ns != it.st_mtime_ns]
    return max([source.stat().st_ctime_ns, *moves])


def is_source_listing(path: Path) -> bool:
    """Returns True for the compiler's list of a unit's sources, in the format of a makefile."""
    return path.parts[0] == "deps" and path.suffix == ".d"


def is_source_record(path: Path) -> bool:
    """Returns True for Cargo's binary copy of that list."""
    return path.parts[0] == FINGERPRINTS and path.name.startswith("dep-")


def relocate(unit: Unit, build: Path, old_root: str, new_root: str) -> None:
    """Makes Cargo watch the new checkout. It records the sources outside a unit's package by their absolute path."""
    old, new = os.fsencode(f"{old_root}/"), os.fsencode(f"{new_root}/")

    def move(found: re.Match[bytes]) -> bytes:
        (length,) = struct.unpack("<I", found[1])
        return struct.pack("<I", length - len(old) + len(new)) + new

    for path in unit.paths:
        file = build / path
        if is_source_listing(path):
            file.write_bytes(file.read_bytes().replace(old.replace(b" ", b"\\ "), new.replace(b" ", b"\\ ")))
        elif is_source_record(path):
            # Each path follows its length.
            file.write_bytes(re.sub(b"(?s)(..\0\0)" + re.escape(old), move, file.read_bytes()))
