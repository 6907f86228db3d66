import { useState } from 'preact/hooks';
import { ApiError, errorMessage, get, may, me, post } from '../api/client';
import type { Hold } from '../api/types';
import { describeHoldScope } from '../model/labels';
import { Dialog, FormFooter } from './dialog';
import { ErrorState, useLoad } from './load';
import { StatusIcon } from './status-icon';
import { Age, Timestamp } from './time';
import { UntrustedText } from './untrusted-text';

/** Lists the workspace's holds, which prevent new work from starting. Changing `round` reloads them. */
export function Holds({ round }: { round: number }) {
  const [chosen, choose] = useState<Hold>();
  const { value, error, isLoading, reload } = useLoad(`holds ${round}`, async (signal) => {
    try {
      return await get<'hold.list'>('/v1/hold.list', {}, signal);
    } catch (error) {
      // Older servers have no holds.
      if (!(error instanceof ApiError) || ![404, 405].includes(error.status)) throw error;
      return { holds: [] };
    }
  });
  if (error !== undefined && !isLoading && !value) return <ErrorState error={error} retry={reload} />;
  if (!value || value.holds.length === 0) return null;
  return (
    <section aria-label="Holds">
      <ul class="incidents holds">
        {value.holds.map((hold) => (
          <li key={`${hold.everywhere} ${hold.scope} ${hold.revocation}`}>
            <StatusIcon tone="held" size={20} />
            <div>
              <h2>
                On hold{hold.everywhere && ' in all workspaces'}:{' '}
                <UntrustedText text={describeHoldScope(hold.scope, hold.revocation)} />
              </h2>
              {hold.reason && (
                <p>
                  <UntrustedText text={hold.reason} length={300} />
                </p>
              )}
              <p class="facts">
                <span>
                  placed by <b>{hold.placedBy}</b>
                </span>
                <span>
                  <Timestamp at={hold.placedAt} />, <Age at={hold.placedAt} /> ago
                </span>
              </p>
            </div>
            {may('hold.set') && (!hold.everywhere || me.value?.workspace === 'global') && (
              <button type="button" onClick={() => choose(hold)}>
                Lift hold…
              </button>
            )}
          </li>
        ))}
      </ul>
      {chosen && <Lift hold={chosen} close={() => choose(undefined)} refresh={reload} />}
    </section>
  );
}

/** The server's maximum resume rate, in executions per second. */
const RATE_MAX = 1000;

function Lift({ hold, close, refresh }: { hold: Hold; close: () => void; refresh: () => void }) {
  const [rate, setRate] = useState('');
  const [failure, setFailure] = useState('');
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      const { scope, revocation } = hold;
      const body = {
        scope,
        ...(revocation ? { revocation } : {}),
        ...(rate ? { perSecond: Number(rate) } : {}),
      };
      await post('/v1/hold.lift', body);
      refresh();
      close();
    } catch (error) {
      setFailure(errorMessage(error));
      setBusy(false);
    }
  };
  return (
    <Dialog title="Lift this hold?" close={close}>
      <form onSubmit={send}>
        {hold.revocation !== undefined && (
          <p class="note">
            These executions were requested by a principal that has been revoked. Cancel any that must not run
            before you lift the hold. The principal stays revoked.
          </p>
        )}
        <p>
          Held executions resume unless another hold applies to them. New executions start without waiting.
        </p>
        <label class="field">
          Resume rate in executions per second (default: 1,000)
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
