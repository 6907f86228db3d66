import { countOf } from '../../model/count';
import { formatMoney } from '../../model/money';
import { type CallGroup, type ChangedCall, impactOf } from '../../model/simulation';
import { CallOutcome, CallTitle } from '../../parts/call';
import { Timestamp } from '../../parts/time';

/** The number of calls that each group lists. */
const LISTED = 20;

function Total({ group }: { group: CallGroup }) {
  const money = group.money.map((amount) => formatMoney(amount)).join(' and ');
  return (
    <b>
      {countOf(group.calls.length, 'call')}
      {money && ` for ${money}`}
    </b>
  );
}

/** How much money would become automatic, and which of those calls a person had rejected. */
export function Impact({ calls }: { calls: ChangedCall[] }) {
  const { automatic, rejected, asked, denied, others } = impactOf(calls);
  const line = (group: CallGroup, consequence: string) =>
    group.calls.length > 0 && (
      <details>
        <summary>
          <Total group={group} /> {consequence}
        </summary>
        <Calls calls={group.calls} />
      </details>
    );
  return (
    <div class="policy-impact">
      {line(automatic, 'would run without approval')}
      {rejected.calls.length > 0 && (
        <div class="note">
          This includes <Total group={rejected} /> that a person rejected:
          <Calls calls={rejected.calls} />
        </div>
      )}
      {line(asked, 'would need approval')}
      {line(denied, 'would be denied')}
      {line(others, 'would have another risk, or need other people')}
    </div>
  );
}

function Calls({ calls }: { calls: ChangedCall[] }) {
  return (
    <ul>
      {calls.slice(0, LISTED).map(({ executionId, stepId, createdAt, call }) => (
        <li key={`${executionId} ${stepId}`}>
          {/* A new tab keeps the review open. */}
          <a href={`/executions/${executionId}`} target="_blank" rel="noreferrer">
            {call ? <CallTitle call={call} /> : <bdi>{stepId}</bdi>}
          </a>
          {call && <CallOutcome call={call} />}
          <small>
            <Timestamp at={createdAt} />
          </small>
        </li>
      ))}
      {calls.length > LISTED && <li class="quiet">and {countOf(calls.length - LISTED, 'more call')}</li>}
    </ul>
  );
}
