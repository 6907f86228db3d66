"""Finds the differences between two JSON values, and prints a table of them per server."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from allowances import REASONS

EXCERPT_CHARS = 200
DIFFERENCES_SHOWN = 3


class Absent:
    def __repr__(self) -> str:
        return "(absent)"


def differences(direct: Any, governed: Any, path: str) -> Iterator[str]:
    """Types count: `1`, `1.0` and `true` all differ."""
    if isinstance(direct, dict) and isinstance(governed, dict):
        for key in direct | governed:
            yield from differences(direct.get(key, Absent()), governed.get(key, Absent()), f"{path}/{key}")
    elif isinstance(direct, list) and isinstance(governed, list) and len(direct) == len(governed):
        for index, (one, other) in enumerate(zip(direct, governed, strict=True)):
            yield from differences(one, other, f"{path}/{index}")
    elif type(direct) is not type(governed) or direct != governed:
        texts = [repr(direct), repr(governed)]
        first = next((index for index, (a, b) in enumerate(zip(*texts, strict=False)) if a != b), min(map(len, texts)))
        start = max(0, first - EXCERPT_CHARS // 4)
        one, other = (text[start : start + EXCERPT_CHARS] for text in texts)
        yield f"{path}\n      direct:   {one}\n      governed: {other}"


@dataclass
class Row:
    counts: Counter[str] = field(default_factory=Counter)
    allowances: set[str] = field(default_factory=set)
    differences: list[str] = field(default_factory=list)


class Report:
    COLUMNS = ("compared", "errors", "approved", "different")

    def __init__(self, server: str) -> None:
        self.server = server
        self.rows: defaultdict[str, Row] = defaultdict(Row)
        self.first: str | None = None

    def add(self, name: str, context: str, found: list[str]) -> Row:
        row = self.rows[name]
        row.counts.update(compared=1, different=int(bool(found)))
        row.differences += [f"{context[:EXCERPT_CHARS]}: {difference}" for difference in found]
        if found and self.first is None:
            self.first = f"{name}, {row.differences[0]}"
        return row

    def count(self) -> int:
        return sum(len(row.differences) for row in self.rows.values())

    def print(self) -> None:
        print(f"\n{self.server:<52}" + "".join(f"{column:>10}" for column in self.COLUMNS) + "  exceptions")
        for name, row in sorted(self.rows.items()):
            counts = "".join(f"{row.counts[column]:>10}" for column in self.COLUMNS)
            print(f"  {name:<50}{counts}  {', '.join(sorted(row.allowances))}".rstrip())
        for allowance in sorted({it for row in self.rows.values() for it in row.allowances}):
            print(f"  {allowance}: {REASONS[allowance]}")


def print_differences(reports: list[Report]) -> None:
    """One difference often causes others, so each server's first one is repeated at the very end."""
    for report in reports:
        for name, row in sorted(report.rows.items()):
            for difference in row.differences[:DIFFERENCES_SHOWN]:
                print(f"DIFFERENT {report.server}, {name}, {difference}")
    for report in reports:
        if report.first and report.count() > 1:
            print(f"FIRST OF {report.count()} {report.server}, {report.first}")
