import type { StandingRequest } from '../api/types';
import { UntrustedText } from './untrusted-text';

const HOUR_MS = 3_600_000;
const DURATIONS = {
  '1 hour': HOUR_MS,
  '8 hours': 8 * HOUR_MS,
  '24 hours': 24 * HOUR_MS,
  '7 days': 168 * HOUR_MS,
};
const INITIAL: StandingRequest = { uses: 10, forMs: HOUR_MS };

interface Props {
  /** The inputs that may be allowed to differ. */
  inputs: string[];
  /** Undefined if the vote covers only this step. */
  terms: StandingRequest | undefined;
  onChange: (terms: StandingRequest | undefined) => void;
}

/** The fields with which an approver extends a vote to later calls of the task. */
export function StandingTerms({ inputs, terms, onChange }: Props) {
  const vary = terms?.vary ?? [];
  const toggle = (name: string) =>
    onChange({ ...terms, vary: vary.includes(name) ? vary.filter((it) => it !== name) : [...vary, name] });
  return (
    <div class="standing-terms">
      <label>
        <input type="checkbox" checked={!!terms} onChange={() => onChange(terms ? undefined : INITIAL)} />
        Also approve later calls of this action in this task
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
          {inputs.map((name) => (
            <label key={name}>
              <input type="checkbox" checked={vary.includes(name)} onChange={() => toggle(name)} />
              <span>
                <code>
                  <UntrustedText text={name} />
                </code>{' '}
                may differ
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
