import { useState } from 'preact/hooks';
import { get, may, me, Problem, post, wordsOf } from '../api/client';
import type { Hold } from '../api/types';
import { covered } from '../model/words';
import { Dialog, FormEnd } from './dialog';
import { Trouble, useLoad } from './load';
import { Said } from './said';
import { Signal } from './signal';
import { Age, When } from './time';

/** The holds of the workspace, which keep everything new from beginning. `round` changes when they are asked for again. */
export function Holds({ round }: { round: number }) {
  const [chosen, choose] = useState<Hold>();
  const { value, error, isLoading, reload } = useLoad(`holds ${round}`, async (signal) => {
    try {
      return await get<{ holds: Hold[] }>('/v1/hold.list', {}, signal);
    } catch (error) {
      // Older servers have no holds.
      if (!(error instanceof Problem) || ![404, 405].includes(error.status)) throw error;
      return { holds: [] };
    }
  });
  if (error !== undefined && !isLoading && !value) return <Trouble error={error} retry={reload} />;
  if (!value || value.holds.length === 0) return null;
  return (
    <section aria-label="Holds">
      <ul class="incidents holds">
        {value.holds.map((hold) => (
          <li key={`${hold.everywhere} ${hold.scope}`}>
            <Signal tone="held" size={20} />
            <div>
              <h2>
                <Said text={covered(hold.scope)} /> is held{hold.everywhere && ' in every workspace'}
              </h2>
              {hold.reason && (
                <p>
                  <Said text={hold.reason} length={300} />
                </p>
              )}
              <p class="facts">
                <span>
                  by <b>{hold.placedBy}</b>
                </span>
                <span>
                  <When at={hold.placedAt} />, <Age at={hold.placedAt} /> ago
                </span>
              </p>
            </div>
            {may('hold.set') && (!hold.everywhere || me.value?.workspace === 'global') && (
              <button type="button" onClick={() => choose(hold)}>
                Lift…
              </button>
            )}
          </li>
        ))}
      </ul>
      {chosen && <Lift hold={chosen} close={() => choose(undefined)} again={reload} />}
    </section>
  );
}

/** The most executions that a server lets go on each second. */
const PACE_MAX = 1000;

function Lift({ hold, close, again }: { hold: Hold; close: () => void; again: () => void }) {
  const [pace, setPace] = useState('');
  const [trouble, setTrouble] = useState('');
  const [isBusy, setBusy] = useState(false);
  const send = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      const body = { scope: hold.scope, ...(pace ? { perSecond: Number(pace) } : {}) };
      await post('/v1/hold.lift', body);
      again();
      close();
    } catch (error) {
      setTrouble(wordsOf(error));
      setBusy(false);
    }
  };
  return (
    <Dialog title="Lift this hold?" close={close}>
      <form onSubmit={send}>
        <p>
          Everything that waits for it goes on, unless another hold covers it. What begins from now on does
          not wait.
        </p>
        <label class="field">
          Executions that go on each second; 1,000 if it is empty
          <input
            type="number"
            min={1}
            max={PACE_MAX}
            value={pace}
            onInput={(event) => setPace(event.currentTarget.value)}
          />
        </label>
        <FormEnd close={close} trouble={trouble} isOff={isBusy}>
          Lift it
        </FormEnd>
      </form>
    </Dialog>
  );
}
