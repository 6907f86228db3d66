/** The approvers that the owner of a local control plane can vote as. Only the link from `up` or `open` brings the key. */
import { request } from './client';
import type { Me, Output } from './types';
import { expectSignIn } from './workspace';

const KEY = 'voter-key';

export type Voter = Pick<Me, 'id' | 'grants'>;

const send = (path: string, body: object = {}): Promise<unknown> =>
  request('POST', `/sign-in-links/voters${path}`, { key: localStorage.getItem(KEY), ...body });

/** Saves the key of a new session. Another user's session must not keep the owner's. */
export async function setVoterKey(key: string | undefined) {
  if (localStorage.getItem(KEY)) await send('/forget').catch(() => undefined);
  if (key) localStorage.setItem(KEY, key);
  else localStorage.removeItem(KEY);
}

export async function listVoters(): Promise<Voter[]> {
  if (!localStorage.getItem(KEY)) return [];
  return (await send('').catch(() => [])) as Voter[];
}

/** Returns the health report, if this is the owner's session. */
export async function ownersHealth() {
  if (!localStorage.getItem(KEY)) return undefined;
  return (await send('/health').catch(() => undefined)) as Output<'health.get'> | undefined;
}

/** Signs in as this approver, and shows the same page again. */
export async function chooseVoter(id: string) {
  await request('POST', '/session', (await send('/choose', { id })) as object);
  expectSignIn();
  location.reload();
}
