"""A worker's idempotency store: the outcome of each call by idempotency key, preserved across restarts."""

import json
import os
import secrets
import sqlite3
import sys
import threading
import time
import weakref
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

from .flows import Ticket

if sys.platform != "win32":
    import fcntl

# The number of finished calls to retain.
ENDED_MAX = 100_000

_OPENING = threading.Lock()
# The descriptor of each lock file, by device and inode. Closing one would release the locks of the whole process.
_LOCK_FILES: dict[tuple[int, int], int] = {}
# The process ID and number of each owner in this process. Their locks do not conflict with each other.
_LOCAL_OWNERS: set[tuple[int, int]] = set()

SCHEMA = """
CREATE TABLE IF NOT EXISTS calls (
    number INTEGER PRIMARY KEY AUTOINCREMENT,
    key TEXT NOT NULL UNIQUE,
    -- `atWork`, `accepted`, `done`, `failed`, or `unknown` if the handler was interrupted.
    state TEXT NOT NULL,
    -- The process that is handling the call.
    owner INTEGER NOT NULL,
    run TEXT NOT NULL,
    ticket TEXT NOT NULL,
    -- The response to a successful or accepted call.
    answer TEXT,
    -- The deadline for reporting an accepted call, in Unix seconds.
    until REAL
);
-- The accepted calls that expired before the handler ran again. Their work may still be running.
CREATE TABLE IF NOT EXISTS expired (key TEXT NOT NULL, next_attempt INTEGER NOT NULL, ticket TEXT NOT NULL);
"""


@dataclass(frozen=True)
class Next:
    """How to handle a call."""

    do: Literal["act", "answer", "nothing"]
    answer: str = ""
    # True if an earlier call with the same key may have taken effect.
    is_in_doubt: bool = False


class Memory:
    """Processes on the same machine can share a file. On Windows, only one process at a time may use it."""

    def __init__(self, path: str | Path | None) -> None:
        if path is not None:
            # The file contains outputs and tokens. An existing one must not be opened, because closing it would release
            # every lock that SQLite holds on it in this process.
            with _OPENING, suppress(FileExistsError):
                os.close(os.open(os.path.realpath(path), os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600))
        self._lock = threading.Lock()
        self._calls = sqlite3.connect(path or ":memory:", isolation_level=None, check_same_thread=False, timeout=30)
        self._calls.execute("PRAGMA journal_mode = WAL")
        # A recorded effect must survive a power failure.
        self._calls.execute("PRAGMA synchronous = FULL")
        self._calls.executescript(SCHEMA)
        self._owners = Owners(None if path is None else Path(f"{path}-owners"))

    def begin(self, key: str, run: str, ticket: Ticket, *, may_repeat: bool, may_act: bool, attempt: int = 1) -> Next:
        """Decides how to handle a call, and marks it as in progress if the handler should run."""
        with self._changes() as calls:
            known = "SELECT state, owner, run, answer, until FROM calls WHERE key = ?"
            row: tuple[Any, ...] = calls.execute(known, [key]).fetchone() or ("failed", 0, run, None, None)
            state, owner, earlier, answer, until = row
            if state == "done":
                return Next("answer", answer)
            if state == "atWork" and self._owners.is_alive(owner):
                return Next("answer", json.dumps({"inProgress": True}))
            if state == "accepted" and until > time.time():
                # The newest token is valid for every outcome.
                calls.execute("UPDATE calls SET ticket = ? WHERE key = ?", [json.dumps(ticket), key])
                return Next("answer", answer)
            is_in_doubt = state != "failed"
            # The control plane repeats a step with an unknown outcome in a later run only if a person agreed to it.
            if not may_act or (is_in_doubt and not may_repeat and run == earlier):
                return Next("nothing", is_in_doubt=is_in_doubt)
            if state == "accepted" and not may_repeat:
                calls.execute("DELETE FROM expired WHERE key NOT IN (SELECT key FROM calls)")
                calls.execute("INSERT INTO expired SELECT key, ?, ticket FROM calls WHERE key = ?", [attempt, key])
            calls.execute(
                "INSERT OR REPLACE INTO calls (key, state, owner, run, ticket) VALUES (?, 'atWork', ?, ?, ?)",
                [key, self._owners.own, run, json.dumps(ticket)],
            )
            return Next("act", is_in_doubt=is_in_doubt)

    def accepted(self, key: str, answer: str, within_s: float) -> str:
        """Records an accepted call. Returns its response, which is the result if that has already been reported."""
        with self._changes() as calls:
            calls.execute(
                "UPDATE calls SET state = 'accepted', answer = ?, until = ? WHERE key = ? AND state = 'atWork'",
                [answer, time.time() + within_s, key],
            )
            row = calls.execute("SELECT answer FROM calls WHERE key = ? AND state = 'done'", [key]).fetchone()
            return str(row[0]) if row else answer

    def end(self, key: str, state: Literal["done", "failed", "unknown"], answer: str | None = None) -> None:
        with self._changes() as calls:
            calls.execute("UPDATE calls SET state = ?, answer = ?, until = NULL WHERE key = ?", [state, answer, key])
            calls.execute(
                "DELETE FROM calls WHERE number <= (SELECT max(number) FROM calls) - ? AND state IN ('done', 'failed')",
                [ENDED_MAX],
            )

    def ticket(self, key: str) -> Ticket | None:
        with self._lock:
            row = self._calls.execute("SELECT ticket FROM calls WHERE key = ?", [key]).fetchone()
        ticket: Ticket | None = json.loads(row[0]) if row else None
        return ticket

    def expired_ticket(self, key: str, attempt: int | None, answer: str | None) -> Ticket | None:
        """Returns the ticket of an expired call, if a report belongs to one. `answer` is `None` for a failure.

        Without `attempt`, a failure must not end the current call, and a second output shows a second effect.
        """
        query = """SELECT expired.ticket, state, answer FROM expired JOIN calls USING (key)
            WHERE key = ? AND next_attempt > ? ORDER BY next_attempt"""
        with self._lock:
            row = self._calls.execute(query, [key, attempt or 0]).fetchone()
        is_expired = row and (attempt is not None or answer is None or (row[1] == "done" and row[2] != answer))
        ticket: Ticket | None = json.loads(row[0]) if is_expired else None
        return ticket

    @contextmanager
    def _changes(self) -> Iterator[sqlite3.Connection]:
        with self._lock:
            self._calls.execute("BEGIN IMMEDIATE")
            try:
                yield self._calls
            except BaseException:
                self._calls.execute("ROLLBACK")
                raise
            self._calls.execute("COMMIT")


class Owners:
    """Tracks which of the processes that share a store are alive.

    Each process locks one byte of a file, at the offset given by its number. The operating system releases the lock
    when the process exits for any reason.
    """

    def __init__(self, path: Path | None) -> None:
        self.own = 1 + secrets.randbelow(2**48)
        self._file: int | None = None
        if path is not None and sys.platform != "win32":
            self._file = _lock_file(path)
            fcntl.lockf(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, self.own)
            _LOCAL_OWNERS.add((os.getpid(), self.own))
            weakref.finalize(self, _LOCAL_OWNERS.discard, (os.getpid(), self.own))
            weakref.finalize(self, fcntl.lockf, self._file, fcntl.LOCK_UN, 1, self.own)

    def is_alive(self, owner: int) -> bool:
        if owner == self.own or (os.getpid(), owner) in _LOCAL_OWNERS:
            return True
        if self._file is None or sys.platform == "win32":
            return False
        try:
            fcntl.lockf(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, owner)
        except OSError:
            return True
        fcntl.lockf(self._file, fcntl.LOCK_UN, 1, owner)
        return False


def _lock_file(path: Path) -> int:
    with _OPENING:
        with suppress(FileNotFoundError, KeyError):
            status = path.stat()
            return _LOCK_FILES[status.st_dev, status.st_ino]
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o666)
        status = os.fstat(descriptor)
        return _LOCK_FILES.setdefault((status.st_dev, status.st_ino), descriptor)
