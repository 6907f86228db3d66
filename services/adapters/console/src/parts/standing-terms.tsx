import type { ApprovalSummary, StandingRequest } from '../api/types';
import { inputFields } from '../model/input-fields';
import { unitAt } from '../model/money-inputs';
import { isObject, pointerTo, Schema } from '../model/schema';
import { FieldLabel } from './input-view';
import { UntrustedText } from './untrusted-text';

const HOUR_MS = 3_600_000;
const DURATIONS = {
  '1 hour': HOUR_MS,
  '8 hours': 8 * HOUR_MS,
  '24 hours': 24 * HOUR_MS,
  '7 days': 168 * HOUR_MS,
};
const INITIAL = { uses: 10, forMs: HOUR_MS };

interface Props {
  item: ApprovalSummary;
  /** Undefined if the vote covers only this step. */
  terms: StandingRequest | undefined;
  onChange: (terms: StandingRequest | undefined) => void;
}

/** The fields with which an approver extends a vote to later calls of the task. */
export function StandingTerms({ item, terms, onChange }: Props) {
  const { inputs, definition, standing, task, actorId = 'this agent' } = item;
  const fields = isObject(inputs) ? inputFields(inputs, new Schema(definition?.inputSchema)) : [];
  const isMoney = (name: string) => !!unitAt(definition?.moneyInputs, inputs, pointerTo('', name));
  const vary = terms?.vary ?? [];
  const toggle = (name: string) =>
    onChange({ ...terms, vary: vary.includes(name) ? vary.filter((it) => it !== name) : [...vary, name] });
  const where = task ? 'in this task' : `by ${actorId}`;
  const tool = item.summary?.tool ?? 'this tool';
  const isChosen = (scope?: StandingRequest['scope']) => !!terms && terms.scope === scope;
  // The choices exclude each other, and share their limits.
  const choose = (scope?: StandingRequest['scope']) => {
    const { uses, forMs } = { ...INITIAL, ...terms };
    onChange(isChosen(scope) ? undefined : { uses, forMs, ...(scope && { scope }) });
  };
  return (
    <div class="standing-terms">
      <label>
        <input type="checkbox" checked={isChosen()} onChange={() => choose()} />
        Also approve later calls of this tool {where}, with the same inputs
      </label>
      {standing?.scopes?.map(({ kind, values }) => (
        <label key={kind}>
          <input type="checkbox" checked={isChosen(kind)} onChange={() => choose(kind)} />
          <span>
            Trust {values ? 'the' : 'this'} {kind}{' '}
            {values?.map((value, index) => (
              <span key={value}>
                {index > 0 && 'and '}
                <b>
                  <q>
                    <UntrustedText text={value} />
                  </q>
                </b>{' '}
              </span>
            ))}
            for calls of {tool} {where}
          </span>
        </label>
      ))}
      {terms && (
        <fieldset aria-label="Terms of the standing approval">
          <label>
            Number of calls
            <input
              type="number"
              required
              min={1}
              max={1000}
              defaultValue={String(INITIAL.uses)}
              onInput={(event) => onChange({ ...terms, uses: event.currentTarget.valueAsNumber })}
            />
          </label>
          <label>
            Valid for
            <select
              value={String(terms.forMs)}
              onChange={(event) => onChange({ ...terms, forMs: Number(event.currentTarget.value) })}
            >
              {Object.entries(DURATIONS).map(([label, ms]) => (
                <option key={ms} value={ms}>
                  {label}
                </option>
              ))}
            </select>
          </label>
          {fields
            .filter(({ name }) => !terms.scope && standing?.vary.includes(name))
            .map((field) => (
              <label key={field.name}>
                <input
                  type="checkbox"
                  checked={vary.includes(field.name)}
                  onChange={() => toggle(field.name)}
                />
                <span>
                  <FieldLabel field={field} isMoney={isMoney(field.name)} /> may differ
                </span>
              </label>
            ))}
          <p class="quiet">
            {terms.scope
              ? `Later calls can have any content, but must keep to this ${terms.scope}.`
              : 'Later calls must otherwise have the same inputs. Sensitive values cannot change, and an amount cannot be higher.'}
          </p>
        </fieldset>
      )}
    </div>
  );
}
