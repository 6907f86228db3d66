"""Selects the same calls from a set of sessions on every run."""

import hashlib
from collections import defaultdict
from dataclasses import replace
from itertools import chain, zip_longest

from transcripts import Call, Prompt, Session


def sample(sessions: list[Session], limit: int, per_session: int) -> list[Session]:
    """Takes a session from each source and agent in turn, until there are at least `limit` calls."""
    groups: defaultdict[tuple[str, str], list[Session]] = defaultdict(list)
    for session in sorted(sessions, key=number_of):
        groups[session.source, session.program].append(session)
    selected: list[Session] = []
    calls = 0
    for candidate in chain.from_iterable(zip_longest(*(groups[key] for key in sorted(groups)))):
        if candidate and calls < limit:
            selected.append(excerpt(candidate, per_session))
            calls += len(selected[-1].calls())
    return selected


def excerpt(session: Session, size: int) -> Session:
    """Divides a session into runs of `size` calls and returns one, with the prompt that precedes it.

    Always taking the first run would favor reading over committing and pushing."""
    starts = [index for index, step in enumerate(session.steps) if isinstance(step, Call)][::size]
    runs = list(zip([0, *starts[1:]], [*starts[1:], len(session.steps)], strict=True))
    start, end = runs[number_of(session) % len(runs)]
    prompts = [step for step in session.steps[:start] if isinstance(step, Prompt)]
    return replace(session, steps=[*prompts[-1:], *session.steps[start:end]])


def number_of(session: Session) -> int:
    return int.from_bytes(hashlib.sha256(f"sample {session.name}".encode()).digest())
