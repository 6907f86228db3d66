import { get } from '../api/client';
import { useFeed } from '../api/shared-feed';
import { useLoad, useThrottled } from './load';
import { UntrustedText } from './untrusted-text';

const REFRESH_MS = 500;

/** The banner that appears while calls run without the approval that they require. */
export function TrialMode() {
  const { value, reload } = useLoad('trial', (signal) => get<'policy.get'>('/v1/policy.get', {}, signal));
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => type.endsWith('.policy.activated')) && soon(),
    restart: soon,
  });
  const scopes = value?.bundle.trial ?? [];
  if (scopes.length === 0) return null;
  return (
    <p class="trial-banner" role="status">
      <b>
        Trial mode is on for{' '}
        {scopes.includes('*') ? 'all tools' : <UntrustedText text={scopes.join(', ')} length={200} />}.
      </b>{' '}
      Calls below high risk run without approval.
    </p>
  );
}
