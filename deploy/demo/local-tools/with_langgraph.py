"""A LangGraph agent, with a governed tool. Pass the prompt as an argument."""

import asyncio
import sys
from pathlib import Path

from control_plane.local import LocalTools
from langchain.agents import create_agent
from langchain_openai import ChatOpenAI

tools = LocalTools("notes")


@tools.govern
async def add_note(text: str, file: str = "notes.txt") -> str:
    """Adds a line to a file of notes."""
    with Path(file).open("a") as notes:
        notes.write(f"{text}\n")
    return f"added {text}"


graph = create_agent(ChatOpenAI(model="gpt-5"), [add_note])
print(asyncio.run(graph.ainvoke({"messages": [{"role": "user", "content": sys.argv[1]}]}))["messages"][-1].content)
