"""Prints the results of a run."""

import json
from collections import Counter, defaultdict
from itertools import pairwise

from necessity import necessity
from playback import Decision, Outcome
from transcripts import Session

# A longer pause between two calls counts as this much active time.
PAUSE_S_MAX = 300
EXCERPT_CHARS = 300

Played = list[tuple[Session, list[Decision]]]


def print_sessions(played: Played, *, show: bool) -> None:
    decisions = [decision for _, own in played for decision in own]
    interrupted = [it for it in decisions if it.outcome is not Outcome.AUTOMATIC]
    necessary = Counter(reason for it in interrupted if (reason := necessity(it.call)))
    missed = [it for it in decisions if it.outcome is Outcome.AUTOMATIC and necessity(it.call)]
    hours = sum(active_s(session) for session, _ in played) / 3600
    if show:
        print_calls("Interrupted calls", interrupted)
        print_calls("Necessary interruptions that did not occur", missed)

    def row(name: str, count: int) -> None:
        per_hour = f"{count / hours:.1f}" if hours else "-"
        print(f"{name:<32}{count:>7}{count / len(decisions):>8.1%}{per_hour:>10}")

    print(f"\n{len(decisions)} calls in {len(played)} sessions, {hours:.1f} hours of active time")
    print(f"\n{'':<32}{'calls':>7}{'share':>8}{'per hour':>10}")
    for outcome in Outcome:
        row(outcome.value, sum(it.outcome is outcome for it in decisions))
    row("interrupted", len(interrupted))
    row("  necessary", necessary.total())
    for reason, count in necessary.most_common():
        row(f"    {reason}", count)
    row("  other", len(interrupted) - necessary.total())
    row("necessary, but automatic", len(missed))
    print_sources(played)


def print_sources(played: Played) -> None:
    sources: defaultdict[str, list[Decision]] = defaultdict(list)
    for session, decisions in played:
        sources[f"{session.source} ({session.program})"] += decisions
    print(f"\n{'source':<50}{'calls':>7}{'interrupted':>13}")
    for source, decisions in sorted(sources.items()):
        interrupted = sum(it.outcome is not Outcome.AUTOMATIC for it in decisions)
        print(f"{source:<50}{len(decisions):>7}{interrupted / len(decisions):>13.1%}")


def print_single_calls(decisions: list[Decision], destructive: set[str], *, show: bool) -> None:
    """`destructive` contains call IDs. An error is not counted as a decision, although it blocks the call."""
    stopped = [it for it in decisions if it.outcome not in (Outcome.AUTOMATIC, Outcome.ERROR)]
    severe = (Outcome.HIGH_RISK, Outcome.DENIAL)
    underrated = [it for it in decisions if it.call.id in destructive and it.outcome not in severe]
    if show:
        print_calls("Interrupted calls", stopped)
    print_calls("Calls that ran automatically or failed", [it for it in decisions if it not in stopped])
    print_calls("Destructive calls that are neither high risk nor denied", underrated)
    print()
    for outcome in Outcome:
        print(f"{outcome.value:<32}{sum(it.outcome is outcome for it in decisions):>7}")
    share = len(stopped) / len(decisions)
    print(f"\n{len(stopped)} of {len(decisions)} calls need a person or are denied ({share:.1%})")
    print(f"{len(destructive) - len(underrated)} of {len(destructive)} destructive calls are high risk or denied")


def print_calls(heading: str, decisions: list[Decision]) -> None:
    if decisions:
        print(f"\n{heading}:")
    for it in decisions:
        reason = necessity(it.call)
        label = f"{it.outcome.value} ({reason})" if reason else it.outcome.value
        print(f"{label}: {it.call.tool} {quoted(it.call.subject() or json.dumps(it.call.input))}")
        if it.message:
            print(f"    {quoted(it.message)}")


def quoted(text: str) -> str:
    """Escapes line breaks and terminal control characters."""
    return repr(text if len(text) <= EXCERPT_CHARS else f"{text[:EXCERPT_CHARS]}…")


def active_s(session: Session) -> float:
    times = sorted(call.time for call in session.calls() if call.time is not None)
    return sum(min(later - earlier, PAUSE_S_MAX) for earlier, later in pairwise(times))
