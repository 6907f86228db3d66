import type { DeputyPeriod, OpenApproval } from '../api/types';
import { voters } from '../model/words';
import { present, useTold, When } from './time';

/** The people who may vote for a part of the time. */
export function Deputies({ of }: { of: OpenApproval }) {
  return (
    <>
      {of.deputies?.map(({ who, from, until }) => (
        <span key={JSON.stringify([who, from, until])}>
          {' '}
          From <When at={from} />
          {until !== of.expiresAt && (
            <>
              {' '}
              until <When at={until} />
            </>
          )}
          , {voters([who])} may vote too.
        </span>
      ))}
    </>
  );
}

/** The page knows the server's clock to about a second. */
const MARGIN_MS = 2000;

/** A text that changes when a period begins or ends. No event tells of that. */
export function useShift(periods: DeputyPeriod[]): string {
  const bounds = periods.flatMap(({ from, until }) => [Date.parse(from), Date.parse(until)]);
  return useTold(() => String(bounds.filter((bound) => bound + MARGIN_MS <= present()).length));
}
