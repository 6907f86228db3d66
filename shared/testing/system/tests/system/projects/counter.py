"""An MCP server with state: it appends the number of calls that it has received to a file."""

import json
import sys

calls = 0
reply: dict[str, object]
for line in sys.stdin:
    request = json.loads(line)
    method = request.get("method")
    if method == "initialize":
        info = {"name": "counter", "version": "1"}
        reply = {"result": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": info}}
    elif method == "tools/list":
        selecting = {"openWorldHint": False, "destructiveHint": False}
        hints = {"list": {"readOnlyHint": True}, "select": selecting, "use_schema": selecting, "migrate": {}}
        tools = [{"name": name, "inputSchema": {"type": "object"}, "annotations": it} for name, it in hints.items()]
        reply = {"result": {"tools": tools}}
    elif method == "tools/call":
        calls += 1
        with open(sys.argv[1], "a") as file:
            print(calls, end=" ", file=file)
        note = request["params"].get("arguments", {}).get("note")
        if note == "crash":
            break
        reply = {"result": {"content": [], "isError": note == "missing"}}
    else:
        reply = {"error": {"code": -32601, "message": "unknown method"}}
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"]} | reply), flush=True)
