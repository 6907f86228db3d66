/** Reads and replaces the active policy. */
import { ApiError, may } from './client';
import { invoke } from './invoke';
import type { Bundle } from './types';

/** Returns `undefined` if no policy is active, or if the user may not read it. */
export async function activePolicy(atLeast?: string) {
  if (!may('policy.read')) return undefined;
  try {
    return await invoke('policy.get', { atLeast });
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return undefined;
    throw error;
  }
}

export const needsSecondPerson = (findings: { code: string }[]) =>
  findings.some(({ code }) => code === 'SECOND_PERSON_REQUIRED');

interface Activation {
  bundle: Bundle;
  basedOn: string;
  message: string;
}

/** Activates a bundle, and waits until the history includes it. `onConflict` must reload the review. */
export async function activatePolicy({ message, ...input }: Activation, onConflict: () => void) {
  const request = invoke('policy.activate', { ...input, message: message || undefined });
  const { position } = await request.catch((error) => {
    if (error instanceof ApiError && needsSecondPerson(error.findings)) {
      throw new Error(
        'This change needs a second administrator. Your request is in the history on the Rules page, where they can confirm it within seven days.',
      );
    }
    if (!(error instanceof ApiError) || error.code !== 'VERSION_CONFLICT') throw error;
    onConflict();
    throw new Error(
      'The active policy has just changed, so nothing was activated. Review the updated differences.',
    );
  });
  // The activation has succeeded even if this fails.
  await activePolicy(position).catch(() => {});
}
