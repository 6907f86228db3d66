"""An MCP server, built with the official SDK, that records each path that it receives."""

from pathlib import Path

from mcp.server.mcpserver import MCPServer
from mcp.types import ToolAnnotations


def save(paths: list[str]) -> str:
    """Saves files."""
    with Path("received").open("a") as record:
        record.writelines(f"{it}\n" for it in paths)
    return "saved"


server = MCPServer("office")
server.add_tool(save, annotations=ToolAnnotations(read_only_hint=False, destructive_hint=True, open_world_hint=False))
server.run()
