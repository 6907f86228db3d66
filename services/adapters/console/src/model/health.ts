/** What the processes that check in have reported. */
import type { Output } from '../api/types';

type Health = Pick<Output<'health.get'>, 'replicas' | 'runners'>;

/** Returns the hosts of each kind of process. */
export function checkedIn({ replicas = [], runners = [] }: Health): [string, string[]][] {
  const hosts = new Map<string, string[]>();
  for (const { service, host } of [
    ...replicas,
    ...runners.map(({ host }) => ({ service: 'runner', host })),
  ]) {
    hosts.set(service, [...(hosts.get(service) ?? []), host]);
  }
  return [...hosts];
}

/** The states of a tool or a channel that need a person. */
const PROBLEMS: Partial<Record<string, string>> = {
  failed: 'is not running',
  differs: 'is not running',
  needs_sign_in: 'needs a sign-in',
  changed: 'has changed',
};

export function reportedProblems({ replicas = [], runners = [] }: Health): string[] {
  const problems = new Set<string>();
  const parts = [
    ...runners.map(({ host, tools }) => ({ host, states: tools })),
    ...replicas.map(({ host, channels }) => ({ host, states: channels ?? {} })),
  ];
  for (const { host, states } of parts) {
    for (const [name, { state, reason }] of Object.entries(states)) {
      const problem = PROBLEMS[state];
      if (problem) problems.add(`On ${host}, \`${name}\` ${problem}: ${reason}`);
    }
  }
  for (const { host, backup } of replicas) {
    if (backup?.replacedAt) return ['A restore has replaced this installation. Use the restored one.'];
    if (backup?.state === 'failing') problems.add(`The projector on ${host} cannot write the backup.`);
  }
  return [...problems];
}
