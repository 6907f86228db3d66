import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { errorMessage } from '../../api/client';
import { invoke } from '../../api/invoke';
import type { Bundle, Simulation } from '../../api/types';
import { changedCalls } from '../../model/simulation';
import { EmptyState } from '../../parts/load';
import { Message } from '../../parts/untrusted-text';
import { Impact } from '../policies/impact';

/** The number of executions evaluated per request. */
const PAGE = 100;
const DEPTHS = [100, 1000, 10_000];

interface Outcome extends Omit<Simulation, 'hash' | 'nextCursor'> {
  isFinished: boolean;
}

const EMPTY_OUTCOME: Outcome = { judged: 0, provisional: 0, changed: [], notJudged: [], isFinished: false };

/** Simulates an edited policy against past executions. The results have no effect on any execution. */
export function Simulator({ bundle }: { bundle: Bundle | undefined }) {
  const [depth, setDepth] = useState(DEPTHS[0] ?? PAGE);
  const [outcome, setOutcome] = useState<Outcome>();
  const [failure, setFailure] = useState<string>();
  const running = useRef<AbortController | undefined>(undefined);
  // Results apply only to the bundle that produced them.
  useLayoutEffect(() => {
    setOutcome(undefined);
    setFailure(undefined);
    return () => running.current?.abort();
  }, [bundle]);
  const isBusy = outcome !== undefined && !outcome.isFinished;

  const simulate = async () => {
    running.current?.abort();
    const control = new AbortController();
    running.current = control;
    setFailure(undefined);
    let sum = EMPTY_OUTCOME;
    setOutcome(sum);
    try {
      let cursor: string | null | undefined;
      do {
        const page: Simulation = await invoke(
          'policy.simulate',
          { bundle, limit: PAGE, cursor },
          control.signal,
        );
        sum = {
          judged: sum.judged + page.judged,
          provisional: sum.provisional + page.provisional,
          changed: [...sum.changed, ...page.changed],
          notJudged: [...sum.notJudged, ...page.notJudged],
          isFinished: false,
        };
        setOutcome(sum);
        cursor = page.nextCursor;
      } while (cursor && sum.judged + sum.notJudged.length < depth);
      setOutcome({ ...sum, isFinished: true });
    } catch (error) {
      if (control.signal.aborted) return;
      setOutcome(undefined);
      setFailure(errorMessage(error));
    }
  };
  const stop = () => {
    running.current?.abort();
    setOutcome((before) => before && { ...before, isFinished: true });
  };

  return (
    <section class="editor-panel" aria-label="Simulation results">
      <div class="editor-bar">
        <label>
          Recent requests{' '}
          <select value={depth} onChange={(event) => setDepth(Number(event.currentTarget.value))}>
            {DEPTHS.map((count) => (
              <option key={count} value={count}>
                {count.toLocaleString('en')}
              </option>
            ))}
          </select>
        </label>
        {isBusy ? (
          <button type="button" onClick={stop}>
            Stop simulation
          </button>
        ) : (
          <button type="button" disabled={!bundle} onClick={simulate}>
            Run simulation
          </button>
        )}
      </div>
      {failure && (
        <div class="error-state" role="alert">
          <strong>Simulation failed</strong>
          <p>
            <Message text={failure} />
          </p>
        </div>
      )}
      {!outcome && !failure && (
        <EmptyState title="Edit the policy, then run a simulation">
          It shows which past calls your draft would decide differently. Nothing runs, and nothing is stored.
        </EmptyState>
      )}
      {outcome && <Changes outcome={outcome} />}
    </section>
  );
}

function Changes({ outcome }: { outcome: Outcome }) {
  const { judged: evaluated, provisional, changed, notJudged, isFinished } = outcome;
  const looser = changed.filter(({ change }) => change === 'looser');
  const format = (value: number) => value.toLocaleString('en');
  return (
    <>
      <dl class="simulation-tally" aria-live="polite">
        <div>
          <dt>{isFinished ? 'Evaluated' : 'Evaluating…'}</dt>
          <dd>{format(evaluated)}</dd>
        </div>
        <div class={looser.length > 0 ? 'tally-looser' : undefined}>
          <dt>Less strict</dt>
          <dd>{format(looser.length)}</dd>
        </div>
        <div>
          <dt>Stricter</dt>
          <dd>{format(changed.length - looser.length)}</dd>
        </div>
        <div>
          <dt>Unchanged</dt>
          <dd>{format(evaluated - changed.length)}</dd>
        </div>
      </dl>
      {isFinished && changed.length === 0 && evaluated > 0 && (
        <EmptyState title="No changes">Every call would be decided as it was.</EmptyState>
      )}
      {isFinished && evaluated === 0 && <EmptyState title="No calls to evaluate yet" />}
      <Impact calls={changedCalls(changed)} />
      {provisional > 0 && isFinished && (
        <p class="quiet">
          {format(provisional)} of these requests have steps whose inputs were never resolved. Those steps
          could get a stricter verdict.
        </p>
      )}
      {notJudged.length > 0 && (
        <details>
          <summary>{format(notJudged.length)} could not be evaluated</summary>
          <ul class="reasons">
            {[...new Set(notJudged.map(({ reason }) => reason))].map((reason) => (
              <li key={reason}>
                <Message text={reason} />
              </li>
            ))}
          </ul>
        </details>
      )}
    </>
  );
}
