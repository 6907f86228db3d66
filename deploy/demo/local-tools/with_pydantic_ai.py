"""A Pydantic AI agent, with a governed tool. Pass the prompt as an argument."""

import sys
from pathlib import Path

from control_plane.local import LocalTools
from pydantic_ai import Agent, RunContext

tools = LocalTools("notes")


@tools.govern
async def add_note(context: RunContext[None], text: str, file: str = "notes.txt") -> str:
    """Adds a line to a file of notes."""
    with Path(file).open("a") as notes:
        notes.write(f"{text}\n")
    return f"added {text}"


print(Agent("openai-chat:gpt-5", tools=[add_note]).run_sync(sys.argv[1]).output)
