import { may } from '../../api/client';
import { invoke } from '../../api/invoke';
import type { Bundle, ChangedVerdict } from '../../api/types';
import { countOf } from '../../model/count';
import { changedCalls, impactOf } from '../../model/simulation';
import { Acknowledge } from '../../parts/form-dialog';
import { type Loaded, useLoad } from '../../parts/load';
import { LoadStatus } from '../../parts/settings';
import { Impact } from './impact';

/** The number of recent requests that a review evaluates. The policy editor can evaluate more. */
const DEPTH = 500;
const PAGE = 100;

async function simulate(bundle: Bundle, signal: AbortSignal) {
  const changed: ChangedVerdict[] = [];
  let evaluated = 0;
  let skipped = 0;
  let cursor: string | undefined;
  do {
    const page = await invoke('policy.simulate', { bundle, limit: PAGE, cursor }, signal);
    changed.push(...page.changed);
    evaluated += page.judged;
    skipped += page.notJudged.length;
    cursor = page.nextCursor;
  } while (cursor && evaluated + skipped < DEPTH);
  return { changed, evaluated, skipped };
}

async function compare(active: Bundle | undefined, candidate: Bundle, signal: AbortSignal) {
  const baseline = active && (await simulate(active, signal));
  const { changed, ...counts } = await simulate(candidate, signal);
  return { calls: changedCalls(changed, baseline?.changed), ...counts };
}

type Comparison = Awaited<ReturnType<typeof compare>>;

/** Compares two policies on recent calls. `key` must change whenever either does. */
export function usePastCalls(key: string, active: Bundle | undefined, candidate: Bundle | undefined) {
  const loaded = useLoad(`${key} ${candidate !== undefined}`, async (signal) => ({
    key,
    comparison: candidate && (await compare(active, candidate, signal)),
  }));
  const value = loaded.value?.key === key ? loaded.value.comparison : undefined;
  return { ...loaded, value, isLoading: value === undefined && loaded.error === undefined };
}

export function PastCalls({ of }: { of: Loaded<Comparison> }) {
  const { calls = [], evaluated = 0, skipped = 0 } = of.value ?? {};
  return (
    <section aria-label="Effect on recent calls" aria-live="polite">
      <h3>Effect on recent calls</h3>
      <LoadStatus of={of} />
      <Impact calls={calls} />
      {of.value && (
        <p class="quiet">
          {evaluated === 0 && 'There are no calls to compare yet.'}
          {evaluated > 0 && calls.length === 0 && 'No call would be decided differently. '}
          {evaluated > 0 && `Based on the last ${countOf(evaluated, 'request')}.`}
          {skipped > 0 &&
            ` ${countOf(skipped, 'request')} could not be evaluated, such as a batch that never started, so the totals may be too low.`}
        </p>
      )}
      {may('policy.activate') && impactOf(calls).rejected.calls.length > 0 && (
        <Acknowledge>Run calls like the rejected ones without approval</Acknowledge>
      )}
    </section>
  );
}
