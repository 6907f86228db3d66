import { countOf } from '../../model/count';
import { createdAt, type Totals } from '../../model/story';
import { Amounts } from '../call';
import { ErrorState, Skeleton } from '../load';
import { Timestamp } from '../time';
import { type ActivityState, CHUNK } from './use-activity';
import '../../styles/story.css';

export function TotalsRow({ totals, isPartial }: { totals: Totals; isPartial: boolean }) {
  const partial = isPartial && <small>So far: </small>;
  return (
    <dl class="totals">
      <div>
        <dt>Calls</dt>
        <dd>
          {partial}
          {totals.calls.toLocaleString('en')}
        </dd>
      </div>
      <div>
        <dt>Money moved</dt>
        <dd>
          {partial}
          <Moved totals={totals} />
        </dd>
      </div>
      <div>
        <dt>Stopped</dt>
        <dd>
          {partial}
          {totals.stopped.toLocaleString('en')}
        </dd>
      </div>
      <div>
        <dt>Need attention</dt>
        <dd>
          {partial}
          {totals.attention.toLocaleString('en')}
        </dd>
      </div>
    </dl>
  );
}

/** The money that moved, and the payments that the sum cannot include. */
export function Moved({ totals: { moved, hasUnknownPayments, hasUnpricedPayments } }: { totals: Totals }) {
  return (
    <span class="moved">
      {moved.length > 0 ? (
        <Amounts amounts={moved} />
      ) : (
        <span>{hasUnknownPayments || hasUnpricedPayments ? '–' : 'None'}</span>
      )}
      {hasUnknownPayments && <small>Excludes payments with an unknown outcome</small>}
      {hasUnpricedPayments && <small>Excludes payments without a declared amount</small>}
    </span>
  );
}

/** Reports a pending or failed load, and any part of the period that the totals do not cover. */
export function Coverage({ activity }: { activity: ActivityState }) {
  const { value, error, isLoading, reload, loadEarlier } = activity;
  const oldest = value?.executions.at(-1);
  return (
    <>
      {error !== undefined && !isLoading && <ErrorState error={error} retry={reload} />}
      {!value && (error === undefined || isLoading) && <Skeleton />}
      {value?.cursor && oldest && (
        <p class="coverage" role="status">
          <span>
            <b>This page covers only part of the period:</b> the latest{' '}
            {countOf(value.executions.length, 'request')}, since <Timestamp at={+createdAt(oldest)} />.
          </span>
          <button type="button" aria-busy={isLoading} onClick={loadEarlier}>
            Load {CHUNK.toLocaleString('en')} earlier requests
          </button>
        </p>
      )}
      {value?.omitsErased && (
        <p class="coverage">Some calls have been erased. This page does not show or count them.</p>
      )}
    </>
  );
}
