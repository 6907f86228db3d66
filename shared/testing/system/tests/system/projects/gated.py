"""An MCP server whose writes append their note to a file. The note `slow` then waits for a line in a pipe.

If that line is `fail`, the write reports an error.
"""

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
        schema = {"type": "object", "properties": {"note": {"type": "string"}, "units": {"type": "number"}}}
        reply = {"result": {"tools": [{"name": name, "inputSchema": schema} for name in ("order", "use_shelf")]}}
    elif method == "tools/call":
        note = request["params"]["arguments"]["note"]
        with open(sys.argv[1], "a") as file:
            print(note, end=" ", file=file)
        has_failed = False
        if note == "slow":
            with open(sys.argv[2]) as gate:
                has_failed = gate.readline() == "fail\n"
        reply = {"result": {"content": [], "isError": has_failed}}
    else:
        reply = {"error": {"code": -32601, "message": "unknown method"}}
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"]} | reply), flush=True)
