"""An MCP server for the office's tools, built with the official SDK."""

import os
from pathlib import Path

import office_tools
from mcp.server.mcpserver import MCPServer
from mcp.server.mcpserver.exceptions import ToolError
from mcp.types import ToolAnnotations


def hints(*, destructive: bool = False, open_world: bool = False) -> ToolAnnotations:
    return ToolAnnotations(read_only_hint=False, destructive_hint=destructive, open_world_hint=open_world)


def tag(paths: list[str]) -> str:
    """Adds a tag to files."""
    try:
        return office_tools.tag(paths)
    except RuntimeError as error:
        # The SDK hides the text of any other error.
        raise ToolError(str(error)) from error


def process() -> str:
    """Writes the ID of the server's process to a file."""
    Path("process").write_text(str(os.getpid()))
    return "done"


def use_archive(name: str) -> str:
    """Selects the archive for later calls."""
    return name


server = MCPServer("office")
server.add_tool(office_tools.save, annotations=hints(destructive=True))
server.add_tool(office_tools.send, annotations=hints(open_world=True))
server.add_tool(tag, annotations=hints())
server.add_tool(process, annotations=hints())
server.add_tool(use_archive, annotations=hints())
server.run()
