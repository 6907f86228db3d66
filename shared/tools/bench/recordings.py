#!/usr/bin/env python3
"""Counts how often the hook interrupts a coding agent, by replaying transcripts of Claude Code and Codex.

Sends the prompts, calls and results to the hook of a temporary control plane, and never runs a recorded command. Each
interruption is confirmed or approved once, without "always allow" or a standing approval. The recorded files do not
exist, so the hook cannot recognize a link or a worktree. `recordings/necessity.py` defines the necessary interruptions.
Exit code 0: all calls were replayed; 1: they were not; 2: usage error.
"""

import argparse
import json
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "recordings"), str(HERE.parents[2] / "shared" / "testing" / "check")]
sys.dont_write_bytecode = True

import transcripts  # noqa: E402
from approver import Approver  # noqa: E402
from counts import Played, print_sessions, print_single_calls  # noqa: E402
from harness import DEBUG_BUILD, ROOT, Failed, expect, run_parts  # noqa: E402
from playback import Playback  # noqa: E402
from sampling import sample  # noqa: E402
from tools import Check  # noqa: E402
from transcripts import CLAUDE_CODE, CODEX, Call, Prompt, Session  # noqa: E402

# The recorded paths of a single call. They are mapped like those of a transcript.
HOME = "/home/placeholder"
PROJECT = f"{HOME}/project"


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("paths", nargs="*", type=Path, metavar="PATH", help="a transcript, or a folder of them")
    parser.add_argument("--calls", type=Path, metavar="FILE",
        help='instead, send single calls, one per line: {"tool", "input", "destructive"}. '
        "An input can contain {project} and {home}")  # fmt: skip
    parser.add_argument("--preset", choices=("standard", "strict"), default="standard", help="(default: standard)")
    parser.add_argument("--binaries", type=Path, default=DEBUG_BUILD, help="the folder that contains `controlplane`")
    parser.add_argument("--limit", type=positive, metavar="N", help="replay a fixed sample of about this many calls")
    parser.add_argument("--per-session", type=positive, default=30, metavar="N",
        help="the most consecutive calls that a sample takes from one session (default: 30)")  # fmt: skip
    parser.add_argument("--show", action="store_true", help="list the interrupted calls")
    options = parser.parse_args()
    if bool(options.paths) == bool(options.calls):
        parser.error("specify either transcripts or --calls")
    return options


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"invalid count `{text}`: specify a whole number above 0")
    return int(text)


def read_transcripts(paths: list[Path]) -> list[Session]:
    files = sorted({file for path in paths for file in (path.rglob("*.jsonl") if path.is_dir() else [path])})
    sessions = []
    for file in files:
        try:
            session = transcripts.read(file)
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            raise Failed(f"{file} is not a transcript of Claude Code or Codex: {error!r}") from error
        if session:
            sessions.append(session)
        else:
            print(f"skipped {file}: it has no call, or was recorded on Windows", file=sys.stderr)
    return sessions


def read_calls(file: Path) -> tuple[list[Session], set[str]]:
    """Returns a session for each call, so that none affects another, and the IDs of the destructive calls."""
    sessions = []
    destructive = set()
    for number, line in enumerate(file.read_text("utf-8-sig", errors="replace").split("\n"), start=1):
        if not line.strip():
            continue
        try:
            entry = json.loads(line.replace("{project}", PROJECT).replace("{home}", HOME))
            call = Call(f"line-{number}", entry["tool"], entry["input"], PROJECT)
        except (KeyError, TypeError, ValueError) as error:
            raise Failed(f"{file}:{number}: expected a JSON object with `tool` and `input`: {error!r}") from error
        if entry.get("destructive"):
            destructive.add(call.id)
        program = CODEX if call.tool == "apply_patch" else CLAUDE_CODE
        sessions.append(Session(call.id, file.name, program, PROJECT, HOME, [Prompt("Fix the build", PROJECT), call]))
    return sessions, destructive


def play(check: Check, binaries: Path, sessions: list[Session]) -> tuple[Played, list[str]]:
    """Also returns the failures that did not end the run."""
    hooks = {name: check.command("hook", "settings", name, "--wait", "0")["hooks"] for name in (CLAUDE_CODE, CODEX)}
    approver = Approver(check.root)
    played: Played = []
    failures: list[str] = []
    # The hook allows changes in the system's temporary directory, so the homes must be elsewhere.
    (ROOT / "target").mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="recordings-", dir=ROOT / "target") as homes:
        for number, session in enumerate(sessions, start=1):
            home = Path(homes).resolve() / str(number)
            playback = Playback(session, hooks[session.program], home, binaries, approver)
            played.append((session, list(playback.decisions())))
            failures += playback.failures
            if sys.stderr.isatty():
                print(f"{number} of {len(sessions)} sessions", end="\r", file=sys.stderr)
    return played, failures


def measure(check: Check, options: argparse.Namespace) -> None:
    sessions, destructive = read_calls(options.calls) if options.calls else (read_transcripts(options.paths), set())
    expect(sessions, "found no calls: specify the `.jsonl` files of sessions, or a folder that contains them")
    if options.limit and not options.calls:
        sessions = sample(sessions, options.limit, options.per_session)
    check.start()
    # Use the context of `up`, as a developer does.
    del check.env["CONTROL_PLANE_URL"], check.env["CONTROL_PLANE_TOKEN"]
    check.run("controlplane", "hook", "install", "--preset", options.preset)
    played, failures = play(check, options.binaries.resolve(), sessions)
    if options.calls:
        print_single_calls([decision for _, own in played for decision in own], destructive, show=options.show)
    else:
        print_sessions(played, show=options.show)
        print(f"\nCauses, from `controlplane hook report`:\n{check.run('controlplane', 'hook', 'report')}")
    expect(not failures, f"{len(failures)} events could not be replayed", "\n".join(failures))


def main() -> int:
    options = arguments()
    with tempfile.TemporaryDirectory(prefix="recordings-") as root:
        check = Check(options.binaries.resolve(), Path(root).resolve())
        return 0 if run_parts([("all calls were replayed", lambda: measure(check, options))], check.processes) else 1


if __name__ == "__main__":
    sys.exit(main())
