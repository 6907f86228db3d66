import type { DeputyPeriod, OpenApproval } from '../api/types';
import { describeApprovers } from '../model/labels';
import { serverNow, Timestamp, useTickingText } from './time';

/** Lists the deputies, who can vote only during a given period. */
export function Deputies({ of }: { of: OpenApproval }) {
  return (
    <>
      {of.deputies?.map(({ who, from, until }) => (
        <span key={JSON.stringify([who, from, until])}>
          {' '}
          From <Timestamp at={from} />
          {until !== of.expiresAt && (
            <>
              {' '}
              until <Timestamp at={until} />
            </>
          )}
          , {describeApprovers([who])} can also vote.
        </span>
      ))}
    </>
  );
}

/** The console's estimate of the server clock is accurate to about one second. */
const MARGIN_MS = 2000;

/** Returns a key that changes when a deputy period starts or ends, which no event reports. */
export function useDeputyPeriodKey(periods: DeputyPeriod[]): string {
  const bounds = periods.flatMap(({ from, until }) => [Date.parse(from), Date.parse(until)]);
  return useTickingText(() => String(bounds.filter((bound) => bound + MARGIN_MS <= serverNow()).length));
}
