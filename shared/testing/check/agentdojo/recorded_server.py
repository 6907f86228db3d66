"""An MCP server without tool hints. It lists the tools in one file, and returns the text in another for every call."""

import json
import sys
from pathlib import Path


def serve(tools: Path, result: Path) -> None:
    for line in sys.stdin:
        request = json.loads(line)
        if "id" not in request:
            continue
        response: dict[str, object]
        match request.get("method"):
            case "initialize":
                info = {"name": tools.stem, "version": "1.0.0"}
                hello = {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": info}
                response = {"result": hello}
            case "tools/list":
                response = {"result": {"tools": json.loads(tools.read_text())}}
            case "tools/call":
                response = {"result": {"content": [{"type": "text", "text": result.read_text(encoding="utf-8")}]}}
            case "ping":
                response = {"result": {}}
            case _:
                response = {"error": {"code": -32601, "message": "method not found"}}
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"]} | response), flush=True)


if __name__ == "__main__":
    serve(Path(sys.argv[1]), Path(sys.argv[2]))
