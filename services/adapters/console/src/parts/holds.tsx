import { useEffect, useRef, useState } from 'preact/hooks';
import { get, may, me, post } from '../api/client';
import { useFeed } from '../api/shared-feed';
import type { Hold } from '../api/types';
import { describeHoldScope, RESTORE_SCOPE } from '../model/labels';
import { Store } from '../store';
import { Dialog, FormFooter } from './dialog';
import { TextField } from './form/text-field';
import { useLoad, useThrottled } from './load';
import { StatusIcon } from './status-icon';
import { Timestamp } from './time';
import { UntrustedText } from './untrusted-text';
import { useSubmit } from './use-submit';
import '../styles/holds.css';

/** Holds in the `global` workspace produce no event in this workspace's feed. */
const POLL_INTERVAL_MS = 15_000;
const REFRESH_MS = 500;
const SHOWN_MAX = 2;

/** Changes whenever a hold is placed or lifted. */
export const holdsRevision = new Store('');

function useHolds(round: number) {
  const { value, reload } = useLoad(`holds ${round}`, (signal) =>
    get<'hold.list'>('/v1/hold.list', {}, signal),
  );
  const soon = useThrottled(reload, REFRESH_MS);
  useFeed({
    onEvents: (events) => events.some(({ type }) => /\.(hold\.|principal\.revoked)/.test(type)) && soon(),
    restart: soon,
  });
  useEffect(() => {
    const poll = () => document.visibilityState === 'visible' && soon();
    const timer = setInterval(poll, POLL_INTERVAL_MS);
    document.addEventListener('visibilitychange', poll);
    return () => {
      clearInterval(timer);
      document.removeEventListener('visibilitychange', poll);
    };
  }, []);
  const holds = [...(value?.holds ?? [])].sort(
    (a, b) => Number(b.scope === 'all') - Number(a.scope === 'all') || b.placedAt.localeCompare(a.placedAt),
  );
  useEffect(
    () => holdsRevision.set(holds.map(({ scope, placedAt }) => `${scope} ${placedAt}`).join()),
    [value],
  );
  return { holds, reload };
}

/** The banner that lists the active holds. Changing `round` reloads them, even without the live feed. */
export function Holds({ round }: { round: number }) {
  const { holds, reload } = useHolds(round);
  const [chosen, choose] = useState<Hold>();
  const [isExpanded, setExpanded] = useState(false);
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    // Other sticky elements stay below the banner.
    const observer = new ResizeObserver(() =>
      document.documentElement.style.setProperty('--holds', `${element.current?.offsetHeight ?? 0}px`),
    );
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return (
    <>
      <div class="hold-banner" aria-live="polite" ref={element}>
        {holds.length > 0 && (
          <ul aria-label="Active holds">
            {holds.slice(0, isExpanded ? undefined : SHOWN_MAX).map((hold) => (
              <li key={`${hold.everywhere} ${hold.scope} ${hold.revocation}`}>
                <StatusIcon tone="held" size={20} />
                <p>
                  <Scope hold={hold} />
                  {hold.reason && (
                    <span>
                      <UntrustedText text={hold.reason} length={160} />
                    </span>
                  )}
                  <small>
                    Placed by {hold.placedBy}, <Timestamp at={hold.placedAt} />
                  </small>
                </p>
                {may('hold.set') && (!hold.everywhere || me.value?.workspace === 'global') && (
                  <button type="button" onClick={() => choose(hold)}>
                    Lift hold…
                  </button>
                )}
              </li>
            ))}
            {holds.length > SHOWN_MAX && (
              <li>
                <button type="button" class="minor" onClick={() => setExpanded(!isExpanded)}>
                  {isExpanded ? 'Show fewer holds' : `Show all ${holds.length} holds`}
                </button>
              </li>
            )}
          </ul>
        )}
      </div>
      {chosen && <Lift hold={chosen} close={() => choose(undefined)} refresh={reload} />}
    </>
  );
}

const Scope = ({ hold }: { hold: Hold }) => (
  <b>
    On hold{hold.everywhere && ' in all workspaces'}:{' '}
    <UntrustedText text={describeHoldScope(hold.scope, hold.revocation)} />
  </b>
);

/** The server's maximum resume rate, in requests per second. */
const RATE_MAX = 1000;

function Lift({ hold, close, refresh }: { hold: Hold; close: () => void; refresh: () => void }) {
  const [rate, setRate] = useState('');
  const [reason, setReason] = useState('');
  const held = useLoad('', (signal) =>
    get<'execution.list'>('/v1/executions', { waitingFor: 'hold', limit: 1 }, signal),
  ).value?.total;
  const { submit, isBusy, failure } = useSubmit(async () => {
    const { scope, revocation } = hold;
    await post('/v1/hold.lift', {
      scope,
      revocation,
      perSecond: rate ? Number(rate) : undefined,
      reason: reason.trim() || undefined,
    });
    refresh();
    close();
  });
  return (
    <Dialog title="Lift this hold?" close={close}>
      <form onSubmit={submit}>
        <p>
          <Scope hold={hold} />
        </p>
        {hold.scope === RESTORE_SCOPE && (
          <p class="note">
            Everything after the backup is lost. First repeat any later cancellations, revocations, holds and
            rule changes. A call that may have run and is unsafe to repeat will not be sent: it gets an
            unknown outcome for you to resolve.
          </p>
        )}
        {hold.revocation !== undefined && (
          <p class="note">
            These requests come from a user who has been revoked. Cancel any that must not run before you lift
            the hold. The principal stays revoked.
          </p>
        )}
        <p>
          Held requests resume unless another hold applies to them. New requests start without waiting. Calls
          that await approval are not counted as held, and run once approved.
        </p>
        {!!held && (
          <p class="notice">
            {held === 1 ? '1 request is' : `${held.toLocaleString('en')} requests are`} on hold in this
            workspace.{' '}
            <a href="/executions?state=held" onClick={close}>
              Review held requests
            </a>
            , and cancel any that must not run.
          </p>
        )}
        <TextField label="Reason (optional)" value={reason} change={setReason} maxLength={500} />
        <label class="field">
          Resume rate in requests per second (default: 1,000)
          <input
            type="number"
            min={1}
            max={RATE_MAX}
            value={rate}
            onInput={(event) => setRate(event.currentTarget.value)}
          />
        </label>
        <FormFooter close={close} failure={failure} isDisabled={isBusy}>
          Lift hold
        </FormFooter>
      </form>
    </Dialog>
  );
}
