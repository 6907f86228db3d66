"""An MCP server whose writes append their note to a file. The note `slow` then waits for a line in a pipe."""

import json
import sys

reply: dict[str, object]
for line in sys.stdin:
    request = json.loads(line)
    method = request.get("method")
    if method == "initialize":
        info = {"name": "gated", "version": "1"}
        reply = {"result": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": info}}
    elif method == "tools/list":
        reply = {"result": {"tools": [{"name": "order", "inputSchema": {"type": "object"}}]}}
    elif method == "tools/call":
        note = request["params"]["arguments"]["note"]
        with open(sys.argv[1], "a") as file:
            print(note, end=" ", file=file)
        if note == "slow":
            with open(sys.argv[2]) as gate:
                gate.readline()
        reply = {"result": {"content": []}}
    else:
        reply = {"error": {"code": -32601, "message": "unknown method"}}
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"]} | reply), flush=True)
