/** The parts of `ApprovalDetails` that warn about changed inputs and repeated effects. */

import type { ApprovalSummary, EarlierEffect, InputChange } from '../api/types';
import { changeVerb, effectText, stepLink } from '../model/approval';
import { type ChangedValue, changedFields } from '../model/input-changes';
import { Money, StepName } from './call';
import { useRequestCalls } from './request-calls';
import { Timestamp } from './time';
import { UntrustedText } from './untrusted-text';
import { Value } from './value';

export function Changes({ item }: { item: ApprovalSummary }) {
  if (!item.changes?.length) return null;
  return (
    <div class="caution input-changes">
      <h3>Changes since the request</h3>
      <ol>
        {item.changes.map((change) => (
          <Change key={`${change.at} ${change.kind} ${change.stepId}`} item={item} change={change} />
        ))}
      </ol>
    </div>
  );
}

function Change({ item, change }: { item: ApprovalSummary; change: InputChange }) {
  const { kind, stepId, by, at, reason, hasMoreFields } = change;
  return (
    <li>
      <p>
        <b>{by}</b> {changeVerb(kind)}{' '}
        {stepId === item.stepId ? (
          'this call'
        ) : (
          <a href={stepLink(item.executionId, stepId)}>
            <OtherCall stepId={stepId} />
          </a>
        )}{' '}
        at <Timestamp at={at} />
        {reason && (
          <>
            : <UntrustedText text={reason} length={400} />
          </>
        )}
      </p>
      <Fields fields={changedFields(item, change)} />
      {hasMoreFields && <p>More fields changed than are listed. Review all current inputs.</p>}
    </li>
  );
}

function Side({ side: { value, amount }, absent }: { side: ChangedValue; absent: string }) {
  if (amount) return <Money amount={amount} />;
  return value === undefined ? <i>{absent}</i> : <Value value={value} />;
}

function Fields({ fields }: { fields: ReturnType<typeof changedFields> }) {
  if (fields.length === 0) return null;
  return (
    <table>
      <thead>
        <tr>
          <th scope="col">Field</th>
          <th scope="col">Before</th>
          <th scope="col">After</th>
        </tr>
      </thead>
      <tbody>
        {fields.map(({ path, label, before, after }) => (
          <tr key={path}>
            <th scope="row">
              <UntrustedText text={label} length={120} />
            </th>
            <td>
              <Side side={before} absent="not set" />
            </td>
            <td>
              <Side side={after} absent="removed" />
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}

export function EarlierEffects({ effects }: { effects: EarlierEffect[] }) {
  if (effects.length === 0) return null;
  return (
    <div class="caution">
      <h3>Approving may repeat an earlier effect</h3>
      <ul>
        {effects.map((effect) => (
          <li key={`${effect.at} ${effect.status}`}>
            {effectText(effect)} at <Timestamp at={effect.at} />.
          </li>
        ))}
      </ul>
    </div>
  );
}

function OtherCall({ stepId }: { stepId: string }) {
  const calls = useRequestCalls();
  return calls ? <StepName id={stepId} calls={calls} /> : <>another call</>;
}
