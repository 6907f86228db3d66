// An MCP server that keeps notes for each account.

import type { IncomingMessage, ServerResponse } from "node:http";

import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import type { CallToolResult } from "@modelcontextprotocol/sdk/types.js";
import { z } from "zod";

const notes = new Map<string, string[]>();

function result(value: unknown): CallToolResult {
  return { content: [{ type: "text", text: JSON.stringify(value) }] };
}

export async function serveNotes(account: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const own = notes.get(account) ?? [];
  notes.set(account, own);
  const server = new McpServer({ name: "notes", version: "1.0.0" });
  const annotations = { readOnlyHint: true, openWorldHint: false };
  server.registerTool("list_notes", { description: "Lists your notes.", annotations }, () => result({ account, notes: own }));
  server.registerTool("show_request", { description: "Shows this request.", annotations }, () =>
    result({ account, received: request.headers.authorization }),
  );
  server.registerTool("add_note", { description: "Adds a note.", inputSchema: { text: z.string() } }, ({ text }) => {
    own.push(text);
    return result({ account, notes: own });
  });
  const transport = new StreamableHTTPServerTransport({ sessionIdGenerator: undefined, enableJsonResponse: true });
  response.on("close", () => void server.close());
  await server.connect(transport);
  await transport.handleRequest(request, response);
}
