/** A client for the Control Plane Runtime. `@control-plane/client/worker` serves the actions of a skill. */
export type { Outcome } from './client.js';
export * from './client.js';
export * from './errors.js';
export * from './local.js';
export type * from './operations.js';
export { pendingCalls, resume } from './pausing.js';
export type { Tool } from './tools.js';
