"""An OpenAI Agents agent, with a governed tool. Pass the prompt as an argument."""

import sys
from pathlib import Path

from agents import Agent, Runner, function_tool, set_default_openai_api
from control_plane.local import LocalTools

set_default_openai_api("chat_completions")
tools = LocalTools("notes")


@tools.govern
async def add_note(text: str, file: str = "notes.txt") -> str:
    """Adds a line to a file of notes."""
    with Path(file).open("a") as notes:
        notes.write(f"{text}\n")
    return f"added {text}"


print(Runner.run_sync(Agent("agent", model="gpt-5", tools=[function_tool(add_note)]), sys.argv[1]).final_output)
