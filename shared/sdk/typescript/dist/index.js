/** A client for the Control Plane Runtime. `@control-plane/client/worker` serves the actions of a skill. */
export * from './client.js';
export * from './errors.js';
export * from './local.js';
export { pendingCalls, resume } from './pausing.js';
