"""An MCP server whose only tool reports whose key it has. The hosts have no package index, so it uses no SDK."""

import json
import os
import sys

TOOL = {"name": "read", "description": "Reads notes.", "inputSchema": {"type": "object"},
        "annotations": {"readOnlyHint": True, "openWorldHint": False}}  # fmt: skip
RESULTS = {
    "initialize": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}},
                   "serverInfo": {"name": "notes", "version": "1"}},
    "tools/list": {"tools": [TOOL]},
    "tools/call": {"content": [{"type": "text", "text": f"notes of {os.environ.get('KEY', '').rpartition('-')[2]}"}]},
}  # fmt: skip

for line in sys.stdin:
    request = json.loads(line)
    if "id" in request:
        result = RESULTS.get(request["method"])
        outcome = {"result": result} if result else {"error": {"code": -32601, "message": "unknown method"}}
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"]} | outcome), flush=True)
