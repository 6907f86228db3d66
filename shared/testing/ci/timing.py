"""Reports where a run's time went: every step, and the slowest Rust tests."""

from collections.abc import Iterable
from pathlib import Path
from xml.etree import ElementTree

from scheduler import Result

SLOWEST_TESTS = 30


def step_times(results: list[Result], elapsed_s: float) -> str:
    lines = [f"{'step':<17}{'start':>7}{'time':>7}{'CPU':>7}"]
    for result in sorted(results, key=lambda result: result.began_s):
        times = "".join(f"{duration(it):>7}" for it in (result.began_s, result.elapsed_s, result.cpu_s))
        lines.append(f"{result.step.name:<17}{times}  {result.outcome.value}")
    lines.append(f"{'total':<24}{duration(elapsed_s):>7}{duration(sum(result.cpu_s for result in results)):>7}")
    return "\n".join(lines) + "\n"


def slowest_tests(junit: Path) -> str:
    """Reads the report of a nextest profile."""
    cases = ElementTree.parse(junit).iter("testcase")
    times = [(float(it.get("time", 0)), f"{it.get('classname')} {it.get('name')}") for it in cases]
    lines = [f"the slowest of {len(times)} tests in the profile `{junit.parent.name}`"]
    lines += [f"{duration(seconds):>7}  {name}" for seconds, name in sorted(times, reverse=True)[:SLOWEST_TESTS]]
    return "\n".join(lines) + "\n"


def write_report(file: Path, results: list[Result], elapsed_s: float, junits: Iterable[Path]) -> None:
    file.write_text("\n".join([step_times(results, elapsed_s), *map(slowest_tests, junits)]))


def duration(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes}:{rest:02}"
