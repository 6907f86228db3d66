import { useState } from 'preact/hooks';
import { errorMessage } from '../../api/client';
import { invoke } from '../../api/invoke';
import { countOf } from '../../model/count';
import { type Candidate, permanentText, recordName, remainders, targetGroups } from '../../model/retention';
import { FormDialog, TextField, type Values } from '../../parts/form-dialog';
import { EmptyState } from '../../parts/load';
import { Section } from '../../parts/settings';
import { Message, UntrustedText } from '../../parts/untrusted-text';
import type { Matches } from './erasure-search';
import { PermanentReason, TargetLink } from './records';

const PAGE = 100;

export function ErasureMatches({
  matches,
  clear,
  refresh,
}: {
  matches: Matches;
  clear: () => void;
  refresh: () => void;
}) {
  const { items, containing, unmatched, names, includeUnresolved } = matches;
  const [choices, setChoices] = useState<Record<string, boolean>>({});
  const [count, setCount] = useState(PAGE);
  const [isConfirming, setConfirming] = useState(false);
  const isSelected = (item: Candidate) => item.isTarget && (choices[item.id] ?? !item.isPartial);
  const selected = items.filter(isSelected);
  const executions = selected.reduce((sum, item) => sum + item.executions, 0);
  const permanent = items.filter((item) => !item.isTarget && !item.isPartial).length;
  const send = async ({ text }: Values) => {
    const name = recordName(text('name'), containing);
    const reason = permanentText('reason', text('reason'), containing);
    const remains = containing.length > 0 ? remainders(items.filter((item) => !isSelected(item))) : undefined;
    let stored = 0;
    try {
      for (const targets of targetGroups(selected.map(({ id }) => id))) {
        await invoke('erasure.request', { name, reason, targets, includeUnresolved, names, remains });
        stored += targets.length;
      }
    } catch (error) {
      throw stored === 0
        ? error
        : new Error(`Only ${stored} of ${selected.length} items were requested. ${errorMessage(error)}`);
    } finally {
      refresh();
    }
    clear();
  };
  return (
    <Section
      title="Search results"
      about={`${selected.length} of ${countOf(items.length, 'item')} selected. Excerpts are in lower case, and secrets are not masked.`}
      controls={
        <>
          <button type="button" onClick={clear}>
            Clear results
          </button>
          <button
            type="button"
            class="main"
            disabled={selected.length === 0}
            onClick={() => setConfirming(true)}
          >
            Request erasure…
          </button>
        </>
      }
    >
      {items.length === 0 && <EmptyState title="No matching data" />}
      {unmatched.length > 0 && (
        <p class="settings-row" role="status">
          <UntrustedText text={`No matches for: ${unmatched.join(', ')}`} />
        </p>
      )}
      <ul>
        {items.slice(0, count).map((item) => (
          <li key={item.id} class="settings-row" data-row>
            <input
              type="checkbox"
              aria-label={`Erase ${item.id}`}
              data-key="x"
              disabled={!item.isTarget}
              checked={isSelected(item)}
              onChange={() => setChoices({ ...choices, [item.id]: !isSelected(item) })}
            />
            <div class="settings-main">
              <h3>
                <TargetLink id={item.id} />
              </h3>
              {item.found && (
                <code>
                  <UntrustedText text={item.found} />
                </code>
              )}
              <p class="facts">
                {item.executions > 1 && <span>Includes {countOf(item.executions, 'execution')}</span>}
                {item.isEligible && <b>The person could vote on this call, but did not</b>}
                {item.isPartial && !item.isEligible && (
                  <b>Part of a longer word, so it may identify someone else</b>
                )}
                {item.obstacle && (
                  <b>
                    <Message text={`Cannot be erased${item.isTarget ? ' yet' : ''}: ${item.obstacle}`} />
                  </b>
                )}
              </p>
            </div>
          </li>
        ))}
      </ul>
      {items.length > count && (
        <button type="button" class="more" onClick={() => setCount(count + PAGE)}>
          Show more ({items.length} total)
        </button>
      )}
      {isConfirming && (
        <FormDialog
          title={`Permanently erase ${countOf(selected.length, 'item')}?`}
          confirm="Request erasure"
          action={send}
          close={() => setConfirming(false)}
        >
          <p>
            This erases <b>{countOf(executions, 'execution')}</b> in full, including any data about other
            people.
            <b> By default, it takes effect at once. It cannot be undone.</b> Earlier full backups and exports
            are not affected.
          </p>
          {selected.some(({ id }) => id.startsWith('schedule:')) && (
            <p class="note">
              A schedule becomes unreadable, but only an operator can delete its bytes, offline.
            </p>
          )}
          {includeUnresolved && (
            <p class="note">Executions with an unknown outcome or an open incident are erased too.</p>
          )}
          {permanent > 0 && <p class="note">{countOf(permanent, 'other result')} cannot be erased.</p>}
          <TextField
            name="name"
            label="Name"
            hint="For example, privacy-12. Use the name of a pending request to extend it."
            isRequired
          />
          <PermanentReason isRequired />
        </FormDialog>
      )}
    </Section>
  );
}
