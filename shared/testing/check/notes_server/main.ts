// Starts the issuer and the MCP server that it protects, and prints their addresses. Checks control both through `/control`.

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

import { createIssuer } from "./issuer.js";
import { serveNotes } from "./notes.js";

const METADATA_PATH = "/.well-known/oauth-protected-resource/mcp";

async function listen(): Promise<[Server, string]> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  return [server, `http://127.0.0.1:${(server.address() as AddressInfo).port}`];
}

const [issuerServer, issuerUrl] = await listen();
const [notesServer, notesUrl] = await listen();
const resource = `${notesUrl}/mcp`;
const { provider, tokens, grants, failures } = createIssuer(issuerUrl, resource);

/** `expire` invalidates all access tokens, and `revoke` also the refresh tokens. Every command returns the state. */
async function control(command: string): Promise<object> {
  const refreshable: string[] = [];
  for (const value of tokens) {
    if (command === "expire" || command === "revoke") await (await provider.AccessToken.find(value))?.destroy();
    const refresh = await provider.RefreshToken.find(value);
    if (command === "revoke") await refresh?.destroy();
    else if (refresh?.isValid) refreshable.push(refresh.accountId);
  }
  return { tokens, grants, failures, refreshable };
}

function send(response: ServerResponse, status: number, body: object): void {
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
}

async function route(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const path = request.url ?? "";
  if (path.startsWith("/control/")) return send(response, 200, await control(path.slice("/control/".length)));
  if (path === METADATA_PATH) {
    return send(response, 200, { resource, authorization_servers: [issuerUrl], scopes_supported: ["notes"] });
  }
  const token = await provider.AccessToken.find(request.headers.authorization?.replace("Bearer ", "") ?? "");
  if (token?.aud !== resource || !token.scopes.has("notes")) {
    response.setHeader("www-authenticate", `Bearer resource_metadata="${notesUrl}${METADATA_PATH}"`);
    return send(response, 401, { error: "invalid_token" });
  }
  if (request.method !== "POST") return send(response, 405, {});
  await serveNotes(token.accountId, request, response);
}

issuerServer.on("request", provider.callback());
notesServer.on("request", route);
console.log(`ready ${issuerUrl} ${resource}`);
