// Submits an intent as a CloudEvent through the durable inbox, twice in structured mode and twice in binary mode. The
// four messages create a single execution. An acknowledged message is stored until a service consumes it, even if no
// service is running.
import { readFileSync } from "node:fs";
import { jetstream } from "@nats-io/jetstream";
import { connect, headers } from "@nats-io/transport-node";
import { CloudEvent, HTTP } from "cloudevents";

// The user name is `<workspace>.<principal>`. The broker allows it to publish only to its own inbox.
const user = process.env.CONTROL_PLANE_NATS_USER;
const broker = await connect({
  servers: process.env.CONTROL_PLANE_NATS_URL.replace("nats://", ""),
  user,
  pass: readFileSync(process.env.CONTROL_PLANE_NATS_PASSWORD_FILE, "utf8").trim(),
  pingInterval: 3000, // Disconnect after 9 s if the broker's host is down.
});
const inbox = jetstream(broker);
const order = process.argv[2];
const draft = { steps: [{ id: "say", uses: "core.echo/echo", with: { message: order } }] };
const event = new CloudEvent({
  id: order,
  source: "/shop",
  type: "controlPlane.intent.submit",
  datacontenttype: "application/json",
  data: { workspaceId: "demo", text: `Say ${order}`, draft },
});
for (const mode of ["structured", "binary", "structured", "binary"]) {
  const message = HTTP[mode](event); // NATS supports the same two modes, with the same headers as HTTP.
  const sent = headers();
  for (const [name, value] of Object.entries(message.headers)) sent.set(name, String(value));
  const kept = await inbox.publish(`cp.inbox.${user}`, message.body, { headers: sent });
  console.log(mode, "is kept in", kept.stream, "as", kept.seq);
}
await broker.close();
