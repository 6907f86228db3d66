import { useMemo } from 'preact/hooks';
import type { Filter } from '../../api/activity';
import { PERIODS } from '../../model/period';
import { useLocation, withQuery } from '../../router';
import { serverNow, useTickingText } from '../time';

const CHOICES = new Map([
  ['today', 'Today'],
  ['yesterday', 'Yesterday'],
  ['7d', '7 days'],
  ['30d', '30 days'],
  ['all', 'All'],
]);

/** Returns the selected period, and a filter for the calls in it. Previews make no calls, so they are omitted. */
export function usePeriod(initial: string): { since: string; filter: Filter } {
  const chosen = useLocation().searchParams.get('since') ?? '';
  const since = CHOICES.has(chosen) ? chosen : initial;
  const today = useTickingText(() => new Date(serverNow()).toDateString());
  const filter = useMemo(() => {
    const range = PERIODS.get(since)?.range(new Date(serverNow()));
    // The server reports erased executions by the time of their last update.
    return { ...range, updatedFrom: range?.createdFrom ?? null, mode: ['autonomous', 'assist'] };
  }, [since, today]);
  return { since, filter };
}

export function PeriodChoice({ since }: { since: string }) {
  const url = useLocation();
  return (
    <nav class="choice" aria-label="Period">
      {[...CHOICES].map(([key, name]) => (
        <a key={key} href={withQuery(url, { since: key })} aria-current={key === since ? 'true' : undefined}>
          {name}
        </a>
      ))}
    </nav>
  );
}
