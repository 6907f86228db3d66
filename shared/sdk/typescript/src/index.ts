/** A client for the Control Plane Runtime. `@control-plane/client/worker` serves the actions of a skill. */

// `operations.js` also defines an `Outcome`, which is used only inside an operation's response.
export type { Outcome } from './client.js';
export * from './client.js';
export * from './errors.js';
export * from './local.js';
export type * from './operations.js';
export { pendingCalls, resume } from './pausing.js';
export type { Tool } from './tools.js';
