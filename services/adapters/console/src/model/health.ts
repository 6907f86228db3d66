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

export interface ServerState {
  problem: string;
  /** Whether none of its tools can be called. */
  isDown: boolean;
}

/** Returns the state of a project's tool, if it needs a person on every runner that reports it. */
export function serverState(health: Health | undefined, name: string): ServerState | undefined {
  const reports = (health?.runners ?? []).flatMap(({ tools }) => tools[name] ?? []);
  const [first] = reports;
  if (!first || !reports.every(({ state }) => PROBLEMS[state])) return undefined;
  return { problem: `${PROBLEMS[first.state]}: ${first.reason}`, isDown: first.state !== 'changed' };
}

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
  for (const { host, channelProblems = {} } of replicas) {
    for (const [name, reported] of Object.entries(channelProblems)) {
      for (const { text } of reported) problems.add(`Channel \`${name}\` on ${host}: ${text}`);
    }
  }
  for (const { host, backup } of replicas) {
    if (backup?.replacedAt) return ['A restore has replaced this installation. Use the restored one.'];
    if (backup?.state === 'failing') problems.add(`The projector on ${host} cannot write the backup.`);
  }
  return [...problems];
}
