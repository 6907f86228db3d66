/** Default messages for going back in the history of the rules. They never quote another default message. */
import type { BundleSummary } from '../api/types';

type Version = Pick<BundleSummary, 'hash' | 'message'>;

/** Earlier releases wrote "Roll back to". */
const RESTORED = /^(?:Restore|Roll back to) “(.*)”$/s;
const GENERATED = /^(?:Restore|Roll back to|Undo) (?:“|version )/;

export function restoreMessage({ hash, message }: Version): string {
  if (!message) return `Restore version ${hash.slice(0, 12)}`;
  const quoted = RESTORED.exec(message)?.[1];
  if (quoted) return restoreMessage({ hash, message: quoted });
  return GENERATED.test(message) ? message : `Restore “${message}”`;
}

export function undoMessage({ message }: Version, previous: Version): string {
  return message && !GENERATED.test(message) ? `Undo “${message}”` : restoreMessage(previous);
}

/** The version that the active one replaced. `versions` is newest first. */
export function previousVersion(versions: BundleSummary[]): BundleSummary | undefined {
  const active = versions.find(({ status }) => status === 'active');
  return active && versions.find(({ status, hash }) => status === 'replaced' && hash !== active.hash);
}
