import { connect } from '@nats-io/transport-node';
import { skill } from './skill.js';

await skill.run(connect);
// All calls have finished. An open database pool or timer must not keep the process alive.
process.exit();
