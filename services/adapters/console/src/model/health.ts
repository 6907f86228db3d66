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

export function reportedProblems({ replicas = [], runners = [] }: Health): string[] {
  const problems = new Set<string>();
  const parts = [
    ...runners.map(({ host, tools }) => ({ host, states: tools })),
    ...replicas.map(({ host, channels }) => ({ host, states: channels ?? {} })),
  ];
  for (const { host, states } of parts) {
    for (const [name, { state, reason }] of Object.entries(states)) {
      if (state === 'failed' || state === 'differs')
        problems.add(`On ${host}, \`${name}\` is not running: ${reason}`);
    }
  }
  for (const { host, backup } of replicas) {
    if (backup?.replacedAt) return ['A restore has replaced this installation. Use the restored one.'];
    if (backup?.state === 'failing') problems.add(`The projector on ${host} cannot write the backup.`);
  }
  return [...problems];
}
