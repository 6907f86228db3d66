import type { ApprovalSummary, StandingRequest } from '../api/types';
import { inputFields } from '../model/input-fields';
import { unitAt } from '../model/money-inputs';
import { isObject, pointerTo, Schema } from '../model/schema';
import { FieldLabel } from './input-view';

const HOUR_MS = 3_600_000;
const DURATIONS = {
  '1 hour': HOUR_MS,
  '8 hours': 8 * HOUR_MS,
  '24 hours': 24 * HOUR_MS,
  '7 days': 168 * HOUR_MS,
};
const INITIAL: StandingRequest = { uses: 10, forMs: HOUR_MS };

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
  return (
    <div class="standing-terms">
      <label>
        <input type="checkbox" checked={!!terms} onChange={() => onChange(terms ? undefined : INITIAL)} />
        Also approve later calls of this tool {task ? 'in this task' : `by ${actorId}`}
      </label>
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
            .filter(({ name }) => standing?.vary.includes(name))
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
            Later calls must otherwise have the same inputs. Sensitive values cannot change, and an amount
            cannot be higher.
          </p>
        </fieldset>
      )}
    </div>
  );
}
