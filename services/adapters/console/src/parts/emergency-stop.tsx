/** The emergency stop. It is part of the entry bundle, so that it works when no further code can be downloaded. */
import { useState } from 'preact/hooks';
import { listSkills } from '../api/catalog';
import { get, may, me, post } from '../api/client';
import { allPages } from '../api/invoke';
import { Store, useStore } from '../store';
import { Dialog, FormFooter } from './dialog';
import { Segments } from './form/segments';
import { TextField } from './form/text-field';
import { useLoad } from './load';
import { useSubmit } from './use-submit';

const SCOPES = { all: 'Everything', actor: 'One requester', skill: 'One set of tools' };

export const isEmergencyStopOpen = new Store(false);

export function EmergencyStop({ refresh }: { refresh: () => void }) {
  const isOpen = useStore(isEmergencyStopOpen);
  if (!may('hold.set')) return null;
  return (
    <>
      <button
        type="button"
        class="emergency"
        aria-label="Emergency stop"
        onClick={() => isEmergencyStopOpen.set(true)}
      >
        <svg width="16" height="16" viewBox="0 0 16 16" aria-hidden="true">
          <path fill="currentColor" fill-rule="evenodd" d="M5 1h6l4 4v6l-4 4H5l-4-4V5zM4 7v2h8V7z" />
        </svg>
        <span>
          <span>Emergency </span>stop
        </span>
      </button>
      {isOpen && <StopDialog refresh={refresh} close={() => isEmergencyStopOpen.set(false)} />}
    </>
  );
}

/** Recent requesters come first. They include users of an identity provider, who may not be listed as principals. */
async function requesters(): Promise<string[]> {
  const [recent, principals] = await Promise.all([
    may('execution.read') ? get<'execution.list'>('/v1/executions', { limit: 100 }) : { items: [] },
    may('principal.read') ? allPages('principal.list', { limit: 200 }) : [],
  ]);
  return [
    ...recent.items.flatMap(({ actorId }) => actorId ?? []),
    ...principals.flatMap(({ items }) => items).map(({ id }) => id),
  ];
}

async function skills(): Promise<string[]> {
  return (await listSkills()).map(({ skillKey }) => skillKey);
}

const SUGGESTIONS_MAX = 6;

function StopDialog({ refresh, close }: { refresh: () => void; close: () => void }) {
  const [kind, setKind] = useState<keyof typeof SCOPES>('all');
  const [typed, setTyped] = useState('');
  const [reason, setReason] = useState('');
  const [unverified, setUnverified] = useState('');
  const lists = { actor: useLoad('', requesters), skill: useLoad('', skills), all: undefined };
  const names = [...new Set(lists[kind]?.value)];
  const name = typed.trim();
  const scope = kind === 'all' ? kind : `${kind}:${name}`;
  const isKnown = kind === 'all' || names.includes(name);
  const matches = names.filter((one) => isKnown || one.toLowerCase().includes(name.toLowerCase()));
  const noun = kind === 'actor' ? 'requester' : 'set of tools';
  const workspace = me.value?.workspace;
  const { submit, isBusy, failure } = useSubmit(async () => {
    await post('/v1/hold.place', { scope, reason: reason.trim() || undefined });
    refresh();
    close();
  });
  return (
    <Dialog title="Emergency stop" close={close}>
      <form class="stop-form" onSubmit={submit}>
        <p>
          Place a hold in <b>{workspace === 'global' ? 'all workspaces' : `workspace ${workspace}`}</b>. After
          two seconds, nothing more is sent to a tool. Calls wait until the hold is lifted.
        </p>
        <Segments
          label="What to stop"
          options={SCOPES}
          value={kind}
          change={(next) => {
            setKind(next);
            setTyped('');
          }}
        />
        {kind !== 'all' && (
          <>
            <TextField
              label={kind === 'actor' ? 'Requester ID' : 'Name under Tools'}
              value={typed}
              change={setTyped}
              placeholder="Type to search"
              required
            />
            <ul class="stop-names" aria-label="Suggestions">
              {(matches.length > 0 ? matches : names).slice(0, SUGGESTIONS_MAX).map((one) => (
                <li key={one}>
                  <button
                    type="button"
                    class="minor"
                    aria-pressed={one === name}
                    onClick={() => setTyped(one)}
                  >
                    {one}
                  </button>
                </li>
              ))}
            </ul>
          </>
        )}
        {name && !isKnown && (
          <div class="note" role="status">
            {names.length > 0 ? `No known ${noun} has this exact name` : 'This name could not be checked'}, so
            the hold may stop nothing.
            <label class="check">
              <input
                type="checkbox"
                checked={unverified === scope}
                onChange={() => setUnverified(unverified === scope ? '' : scope)}
              />
              Use this name anyway
            </label>
          </div>
        )}
        <TextField
          label="Reason (optional)"
          value={reason}
          change={setReason}
          hint="Shown in a banner on every page, and to the requesters and agents whose work is held."
          maxLength={500}
        />
        <div class="notice">
          <b>A hold does not stop:</b>
          <ul>
            <li>Calls that were already sent. They finish, and can take effect.</li>
            <li>New requests and votes. They are accepted, and their calls wait.</li>
            <li>Deadlines and approval expiry. A request held for too long fails.</li>
            <li>Anything that an agent does outside the control plane.</li>
          </ul>
        </div>
        <FormFooter
          close={close}
          failure={failure && `The hold was not confirmed. ${failure}`}
          isDisabled={isBusy || (!isKnown && unverified !== scope)}
        >
          {kind === 'all' ? 'Stop everything' : `Stop this ${noun}`}
        </FormFooter>
      </form>
    </Dialog>
  );
}
