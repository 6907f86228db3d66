"""Reads the transcripts of Claude Code and Codex as the prompts, calls and results that their hooks would receive."""

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

CLAUDE_CODE = "claude-code"
CODEX = "codex"
HOME = re.compile(r"/(Users|home)/[^/]+|/root(?=/|$)")
PATCHED = re.compile(r"^\*\*\* \w+ File: (.*)", re.MULTILINE)
# Codex runs no hook for input to a running command.
UNHOOKED = ("write_stdin",)

Json = dict[str, Any]


@dataclass
class Prompt:
    text: str
    cwd: str


@dataclass
class Call:
    id: str
    tool: str
    input: Any
    cwd: str
    # Seconds since the epoch.
    time: float | None = None
    # Codex's record of the call. Only this has the command's working directory.
    record: Json | None = None
    # Whether the call failed, or `None` if the transcript has no result.
    failed: bool | None = None
    output: str = ""

    def subject(self) -> str:
        """Returns the command, the paths or the URL."""
        fields = self.input if isinstance(self.input, dict) else {}
        text = str(next((fields[name] for name in ("command", "file_path", "path", "url") if name in fields), ""))
        return " ".join(PATCHED.findall(text)) if self.tool == "apply_patch" else text


@dataclass
class Session:
    name: str
    # The folder that contains the transcript. A sample draws from each source in turn.
    source: str
    program: str
    project: str
    # Absent if the project is not in a home directory.
    home: str | None
    steps: list[Prompt | Call]

    def calls(self) -> list[Call]:
        return [step for step in self.steps if isinstance(step, Call)]


def read(path: Path) -> Session | None:
    """Returns `None` if the file contains no call, or was recorded on Windows."""
    records = list(records_of(path))
    is_codex = any(record.get("type") == "session_meta" for record in records)
    steps: list[Prompt | Call] = []
    calls: dict[str, Call] = {}
    for step in codex_steps(records, calls) if is_codex else claude_steps(records, calls):
        # A resumed session repeats earlier records.
        if isinstance(step, Prompt) or calls.setdefault(step.id, step) is step:
            steps.append(step)
    if not calls or not steps[0].cwd.startswith("/"):
        return None
    project = steps[0].cwd
    home = HOME.match(project)
    program = CODEX if is_codex else CLAUDE_CODE
    return Session(path.stem, path.parent.name, program, project, home.group() if home else None, steps)


def records_of(path: Path) -> Iterator[Json]:
    """Skips lines that are not JSON objects: redaction and truncation leave some in public transcripts."""
    with path.open(encoding="utf-8-sig", errors="replace") as lines:
        for line in lines:
            try:
                record = json.loads(line)
            except ValueError:
                continue
            if isinstance(record, dict):
                yield record


def claude_steps(records: list[Json], calls: dict[str, Call]) -> Iterator[Prompt | Call]:
    """Yields prompts and calls, and adds each result to its entry in `calls`."""
    for outer in records:
        # The messages of a subagent are nested in progress records.
        nested = outer.get("data", {}).get("message") if outer.get("type") == "progress" else None
        record = nested if isinstance(nested, dict) else outer
        if record.get("type") not in ("user", "assistant") or "cwd" not in outer:
            continue
        content = record["message"]["content"]
        blocks = content if isinstance(content, list) else []
        for block in blocks:
            if block["type"] == "tool_use":
                yield Call(block["id"], block["name"], block["input"], outer["cwd"], time_of(outer))
            elif block["type"] == "tool_result" and (call := calls.get(block["tool_use_id"])):
                call.failed = bool(block.get("is_error"))
                call.output = text_of(block.get("content"))
        is_typed = record is outer and not record.get("isMeta") and not record.get("isSidechain")
        if record["type"] == "user" and is_typed and (text := text_of(content)):
            yield Prompt(text, outer["cwd"])


def codex_steps(records: list[Json], calls: dict[str, Call]) -> Iterator[Prompt | Call]:
    """Yields prompts and calls, and adds each result to its entry in `calls`."""
    cwd = ""
    for record in records:
        payload = record.get("payload", {})
        kind = payload.get("type")
        if record.get("type") in ("session_meta", "turn_context"):
            cwd = payload.get("cwd", cwd)
        elif kind == "user_message":
            yield Prompt(payload["message"], cwd)
        elif kind in ("function_call", "custom_tool_call") and payload["name"] not in UNHOOKED:
            tool, tool_input = codex_tool(payload)
            yield Call(payload["call_id"], tool, tool_input, cwd, time_of(record), record)
        elif kind in ("function_call_output", "custom_tool_call_output") and (call := calls.get(payload["call_id"])):
            call.failed = False
            call.output = text_of(payload.get("output"))


def codex_tool(payload: Json) -> tuple[str, Any]:
    """Returns the tool's name and input as Codex passes them to a hook."""
    if payload["type"] == "custom_tool_call":
        return payload["name"], {"command": payload["input"]}
    try:
        arguments = json.loads(payload["arguments"])
    except ValueError:
        return payload["name"], payload["arguments"]
    if payload["name"] not in ("exec_command", "shell", "shell_command"):
        return payload.get("namespace", "") + payload["name"], arguments
    command = arguments.get("cmd", arguments.get("command"))
    return "Bash", {"command": shlex.join(command) if isinstance(command, list) else command}


def text_of(content: Any) -> str:
    if isinstance(content, list):
        return "\n".join(block["text"] for block in content if "text" in block)
    return content if isinstance(content, str) else ""


def time_of(record: Json) -> float | None:
    return datetime.fromisoformat(record["timestamp"]).timestamp() if "timestamp" in record else None
