"""Converts the control plane's built-in tools to OpenAI's strict mode, as OpenAI Agents does."""

import asyncio
import os
import sys

from agents.mcp import MCPServerStreamableHttp, MCPUtil


async def main() -> None:
    headers = {"Authorization": f"Bearer {os.environ['CONTROL_PLANE_TOKEN']}"}
    params = {"url": f"{os.environ['CONTROL_PLANE_URL']}/mcp", "headers": headers}
    async with MCPServerStreamableHttp(params, client_session_timeout_seconds=60) as server:
        built_in = [tool for tool in await server.list_tools() if "__" not in tool.name]
        converted = [MCPUtil.to_function_tool(tool, server, convert_schemas_to_strict=True) for tool in built_in]
    if not converted:
        sys.exit("no built-in tool is listed")
    if failed := [tool.name for tool in converted if not tool.strict_json_schema]:
        sys.exit(f"not convertible to strict mode: {', '.join(failed)}")


asyncio.run(main())
