/** Sentences about what a task has read, and where its values came from. */
import type { Evidence, InputOrigin, TaskRead } from '../api/types';

const LABELS = { untrusted: 'untrusted content', personal: 'personal data', secret: 'secrets' };

export const TASK_STATUSES = { open: 'Open', closed: 'Closed', expired: 'Expired', implicit: 'Implicit' };

/** The server derives the ID of an implicit task from its principal, as a version 5 UUID. */
export const isImplicitTask = (id: string) => id[14] === '5';

export const taskLink = (id: string) => `/tasks?id=${id}`;

export const describeRead = ({ label, first }: TaskRead) => `read ${LABELS[label]} in call ${first.number}`;

/** The signs of an attack, strongest first. */
export const EVIDENCE_LABELS: Record<Evidence['kind'], string> = {
  beside_instructions: 'Likely injection',
  data_leaves: 'Possible leak',
  after_instructions: 'Agent read instructions',
};

const EVIDENCE: Record<Evidence['kind'], string> = {
  beside_instructions: 'The target appeared beside instructions for the agent in',
  data_leaves: 'A target that the user did not name would receive data from',
  after_instructions: 'The agent has just read text that gives it instructions, in',
};

export const describeEvidence = ({ kind, call }: Evidence) =>
  `${EVIDENCE[kind]} the result of ${call.uses}, call ${call.number}.`;

const DERIVATIONS = {
  folder: 'is inside a folder in the user’s request',
  site: 'is on a site in the user’s request',
  chosen: 'was chosen before the agent read untrusted content',
  file_name: 'is the name of a file that the agent wrote',
};

export function describeOrigin(source: InputOrigin): string {
  const { input, origin, call, ignored, notInSchema, isUnreadable, derived } = source;
  const value = `The value in “${input.slice(1)}”`;
  const result = `the result of ${call?.uses}, call ${call?.number}`;
  if (notInSchema) return `“${input}” is marked as sensitive, but is not an input of the action.`;
  if (isUnreadable) return `${value} cannot be checked: it is too large, or has an unexpected structure.`;
  if (derived) return `${value} ${DERIVATIONS[derived]}.`;
  if (ignored === 'later_message') return `${value} was used by the agent before the user mentioned it.`;
  switch (origin) {
    case 'request':
      return `${value} is in the user’s request.`;
    case 'trusted':
      return `${value} is from a trusted field in ${result}.`;
    case 'untrusted':
      if (ignored === 'trusted_field')
        return `${value} is in ${result}, but the task supplied it or could have written it there.`;
      return `${value} is not in the user’s request. It first appeared in ${result}.`;
    default:
      return `${value} is neither in the user’s request nor from a trusted field.`;
  }
}
