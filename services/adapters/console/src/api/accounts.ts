/** The round trip through a tool's sign-in page. */
import { invoke } from './invoke';

const PAGE = '/accounts';
const KEY = 'account-sign-in';
const LINK_KEY = 'account-link';

/** What the user agreed to before leaving the console. */
export interface Consent {
  skill: string;
  hosts: string[];
}

/** Opens the tool's sign-in page. Returns false if the tool needs an API key instead. */
export async function startSignIn(consent: Consent): Promise<boolean> {
  const { url } = await invoke('connection.start', {
    skill: consent.skill,
    redirectUri: location.origin + PAGE,
  });
  if (!url) return false;
  sessionStorage.setItem(KEY, JSON.stringify(consent));
  sessionStorage.setItem(LINK_KEY, location.search);
  location.assign(url);
  return true;
}

/** Returns the page on which the sign-in started, where the user can try again or decline. */
export const startingPage = () => PAGE + (sessionStorage.getItem(LINK_KEY) ?? '');

/** Completes the sign-in that returned with this query string, and returns the tool's name. */
export async function finishSignIn(callback: string): Promise<string> {
  const saved = sessionStorage.getItem(KEY);
  sessionStorage.removeItem(KEY);
  if (!saved) throw new Error('This sign-in was already used, or was started in another tab. Connect again.');
  const consent = JSON.parse(saved) as Consent;
  await invoke('connection.add', { ...consent, callback });
  return consent.skill;
}
