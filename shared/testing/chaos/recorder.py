"""An MCP server on stdio whose one tool appends its message to the file that is the only argument."""

import json
import sys
from pathlib import Path

SAVE = {"name": "save", "inputSchema": {"type": "object", "properties": {"message": {"type": "string"}}}}

for line in sys.stdin:
    request = json.loads(line)
    if "id" not in request:
        continue
    response = {"jsonrpc": "2.0", "id": request["id"]}
    if request["method"] == "initialize":
        response["result"] = {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}},
                              "serverInfo": {"name": "recorder", "version": "1"}}  # fmt: skip
    elif request["method"] == "tools/list":
        response["result"] = {"tools": [SAVE]}
    elif request["method"] == "tools/call":
        with Path(sys.argv[1]).open("a") as record:
            print(request["params"]["arguments"]["message"], file=record)
        response["result"] = {"content": []}
    else:
        response["error"] = {"code": -32601, "message": "unknown method"}
    print(json.dumps(response), flush=True)
