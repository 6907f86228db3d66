"""The database of the PostgreSQL projection, and the checks of its tables."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from fleet import Fleet, Process
from history import Event
from network import HERE, Impossible, Place, free_port

TABLES = ("executions", "steps", "approvals", "votes", "budget_usage", "positions")
# PostgreSQL does not run as root, so this user runs it instead.
NOBODY = 65534
VOTES = ("execution.approved", "execution.rejected")


def children(parent: int) -> Iterator[int]:
    """Yields nothing on systems without /proc, where the children exit when they notice that the server has."""
    for stat in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            if int(stat.read_bytes().rpartition(b")")[2].split()[1]) == parent:
                yield int(stat.parent.name)


class Server(Process):
    def down(self, number: int = signal.SIGKILL) -> None:
        """Also signals the server's child processes, which have their own process groups."""
        with self.changed:
            self.wanted = False
            if self.child is not None:
                # A suspended server cannot start or reap children, so their IDs stay valid.
                self.send(signal.SIGSTOP)
                for pid in children(self.child.pid):
                    os.kill(pid, number)
                self.send(number)
                self.send(signal.SIGCONT)
        super().down(number)


class Postgres:
    """A server that the projectors reach through its socket, which works from every network namespace."""

    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        script = HERE.parents[2] / "deploy" / "get-postgres"
        found = subprocess.run([sys.executable, script], stdout=subprocess.PIPE, text=True, check=False)
        if found.returncode != 0:
            raise Impossible("cannot download PostgreSQL")
        self.programs = Path(found.stdout.strip())
        # The run's own directory is not accessible to another user.
        self.directory = Path(tempfile.mkdtemp(prefix="control-plane-postgres-"))
        self.port = free_port()
        self.url = f"postgres:///postgres?host={self.directory}&port={self.port}&user=admin"

    def start(self) -> None:
        fleet, data, user = self.fleet, str(self.directory / "data"), NOBODY if os.geteuid() == 0 else None
        if user is not None:
            os.chown(self.directory, user, user)
        created = subprocess.run(
            [self.programs / "initdb", "-D", data, "--no-sync", "--no-locale", "--encoding=UTF8", "--username=admin",
             "--auth-local=trust", "--auth-host=reject"],
            cwd=self.directory, user=user, group=user, capture_output=True, text=True, check=False,
        )  # fmt: skip
        if created.returncode != 0:
            raise Impossible(f"`initdb` failed: {created.stderr}")
        command = [
            str(self.programs / "postgres"), "-D", data, "-h", "127.0.0.1", "-p", str(self.port),
            "-k", str(self.directory), "-c", "dynamic_shared_memory_type=mmap", "-c", "shared_buffers=32MB",
            # The faults kill processes and not the machine, so written data is never lost.
            "-c", "fsync=off",
        ]  # fmt: skip
        log = fleet.root / "logs" / "postgres.log"
        place = Place("postgres", "127.0.0.1")
        fleet.processes["postgres"] = Server("postgres", "postgres", place, command, {}, log, fleet.chronicle, user)
        fleet.until(lambda: self.query("SELECT 1"), "PostgreSQL to be ready")
        url_file = fleet.root / "postgres.url"
        url_file.write_text(self.url)
        fleet.settings["CONTROL_PLANE_POSTGRES_URL_FILE"] = str(url_file)

    def close(self) -> None:
        if "postgres" in self.fleet.processes:
            # Unlike SIGKILL, this releases the server's shared memory.
            self.fleet.processes["postgres"].down(signal.SIGQUIT)
        shutil.rmtree(self.directory, ignore_errors=True)

    def query(self, sql: str) -> list[str] | None:
        """Returns the rows, or None if the statement fails."""
        run = subprocess.run(
            [self.programs / "psql", "--no-psqlrc", "--no-align", "--tuples-only", "--command", sql, self.url],
            capture_output=True, text=True, check=False,
        )  # fmt: skip
        return run.stdout.splitlines() if run.returncode == 0 else None

    def snapshot(self) -> list[str]:
        """Returns every row of every table, from one transaction."""
        selects = (f"SELECT '{table} ' || t::text FROM control_plane.{table} t" for table in TABLES)
        return sorted(self.query(" UNION ALL ".join(selects)) or [])

    def reaches(self, events: int) -> bool:
        def has_reached() -> bool:
            return self.query(f"SELECT sum(sequence) >= {events} FROM control_plane.positions") == ["t"]

        try:
            self.fleet.until(has_reached, "the PostgreSQL projection")
        except Impossible:
            return False
        return True

    def judge(self, export: Path, executions: dict[str, list[Event]]) -> dict[str, list[str]]:
        with open(export, "rb") as file:
            events = sum(1 for _ in file) - 1
        if not self.reaches(events):
            return {"postgres_matches_log": [f"the tables did not reach all {events} events"]}
        return {
            "postgres_matches_log": list(self.differences_from_log(executions)),
            "postgres_equals_rebuild": list(self.differences_from_rebuild(events)),
        }

    def differences_from_log(self, executions: dict[str, list[Event]]) -> Iterator[str]:
        counts = ", ".join(
            f"(SELECT count(*) FROM control_plane.{table} t WHERE t.execution_id = e.execution_id)"
            for table in ("approvals", "votes")
        )
        rows = self.query(f"SELECT execution_id, version, {counts} FROM control_plane.executions e") or []
        expected = set()
        for execution, events in executions.items():
            names = Counter(event.name for event in events)
            votes = sum(names[name] for name in VOTES)
            expected.add(f"{execution}|{len(events)}|{names['execution.step.blocked']}|{votes}")
        for row in sorted(expected ^ set(rows)):
            yield f"only in {'the log' if row in expected else 'the tables'} (ID|events|approvals|votes): {row}"

    def differences_from_rebuild(self, events: int) -> Iterator[str]:
        """Sets the tables aside, lets the projectors build them again in a new schema, and compares them."""
        live = self.snapshot()
        sizes = Counter(row.split()[0] for row in live)
        self.fleet.chronicle.tell("postgres", ", ".join(f"{table} {sizes[table]}" for table in TABLES))
        yield from (f"`{table}` is empty" for table in TABLES if not sizes[table])
        if self.query("ALTER SCHEMA control_plane RENAME TO before_rebuild") is None or not self.reaches(events):
            yield "the tables were not rebuilt"
            return
        rebuilt = set(self.snapshot())
        for row in sorted(rebuilt ^ set(live)):
            yield f"only {'after' if row in rebuilt else 'before'} the rebuild: {row}"
