// Submits an intent, waits for it to finish, and prints the result. Requires only Node 18 or newer.
import crypto from "node:crypto"; // Not a global before Node 20.

const { CONTROL_PLANE_URL: url, CONTROL_PLANE_TOKEN: token } = process.env;
const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };

async function ask(path, body, more) {
  const request = body && { method: "POST", body: JSON.stringify(body) };
  const answer = await fetch(url + path, { ...request, headers: { ...headers, ...more } });
  if (!answer.ok) throw new Error(await answer.text());
  return answer;
}

const draft = { steps: [{ id: "say", uses: "core.echo/echo", with: { message: "hello" } }] };
const intent = { workspaceId: "demo", text: "Say hello from Node", draft };
// The idempotency key makes the request safe to retry, for example after a lost response: it creates one execution.
const submitted = await ask("/v1/intents", intent, { "Idempotency-Key": crypto.randomUUID() });
const { executionId } = await submitted.json();
console.log("execution", executionId);
let told = ""; // The feed starts with past events and closes when the execution finishes.
for await (const chunk of (await ask(`/v1/executions/${executionId}/events`)).body.pipeThrough(new TextDecoderStream())) {
  told += chunk;
}
for (const [, event] of told.matchAll(/^data: (.*)$/gm)) console.log("event", JSON.parse(event).type);
// The requester is allowed to read the payloads.
const record = await (await ask(`/v1/executions/${executionId}?includePayloads=true`)).json();
console.log("status", record.execution.status);
for (const { stepId, output } of record.values) console.log("gave", stepId, JSON.stringify(output));
console.log("trace", JSON.stringify(await (await ask(`/v1/executions/${executionId}/trace`)).json(), null, 2));
