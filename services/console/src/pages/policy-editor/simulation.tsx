import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { errorMessage } from '../../api/client';
import { invoke } from '../../api/invoke';
import type { Bundle, ChangedVerdict, Simulation, StepVerdict } from '../../api/types';
import { RISK } from '../../model/labels';
import { EmptyState } from '../../parts/load';
import { Timestamp } from '../../parts/time';
import { useTitles } from '../../parts/titles';
import { Message } from '../../parts/untrusted-text';

/** The number of executions evaluated per request. */
const PAGE = 100;
const DEPTHS = [100, 1000, 10_000];

const VERDICTS: Record<StepVerdict['verdict'], string> = {
  autonomous: 'runs automatically',
  assist: 'requires approval',
  blocked: 'blocked',
};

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
    <section class="outcome" aria-label="Simulation results">
      <div class="outcome-ask">
        <label>
          Recent executions to evaluate{' '}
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
          Your version is evaluated against each recorded plan, using the facts recorded at the time. The
          simulation affects no executions and stores nothing.
        </EmptyState>
      )}
      {outcome && <Changes outcome={outcome} />}
    </section>
  );
}

const SHOWN = 50;

function Changes({ outcome }: { outcome: Outcome }) {
  const [count, setCount] = useState(SHOWN);
  const { judged: evaluated, provisional, changed, notJudged, isFinished } = outcome;
  const looser = changed.filter(({ change }) => change === 'looser');
  // List less strict verdicts first, because they matter most.
  const sorted = [...looser, ...changed.filter(({ change }) => change !== 'looser')];
  const shown = sorted.slice(0, count);
  const titles = useTitles(shown.map(({ executionId }) => executionId));
  const format = (value: number) => value.toLocaleString('en');
  return (
    <>
      <dl class="tally" aria-live="polite">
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
        <EmptyState title="No changes">Every execution would get the same verdict.</EmptyState>
      )}
      {isFinished && evaluated === 0 && <EmptyState title="No executions to evaluate yet" />}
      <ul class="changes">
        {shown.map((one) => (
          <Change key={one.executionId} change={one} title={titles.get(one.executionId)} />
        ))}
      </ul>
      {sorted.length > count && (
        <button type="button" class="more" onClick={() => setCount(count + SHOWN)}>
          Show more ({format(sorted.length)} total)
        </button>
      )}
      {provisional > 0 && isFinished && (
        <p class="quiet">
          {format(provisional)} of these executions have steps whose inputs were never resolved. Those steps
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

function Change({ change, title }: { change: ChangedVerdict; title: string | undefined }) {
  const steps = Object.entries(change.steps);
  return (
    <li class={`change-${change.change}`}>
      <a href={`/executions/${change.executionId}`}>{title ?? change.executionId}</a>
      <small>
        <Timestamp at={change.createdAt} />
      </small>
      {steps.slice(0, 5).map(([id, { was, now }]) => (
        <p key={id}>
          <bdi>{id}</bdi>
          <span>
            {VERDICTS[was.verdict]}
            {was.verdict === now.verdict && `, ${RISK[was.tier].toLowerCase()}`}
          </span>
          <span aria-hidden="true">→</span>
          <b>
            {VERDICTS[now.verdict]}
            {was.verdict === now.verdict && `, ${RISK[now.tier].toLowerCase()}`}
          </b>
        </p>
      ))}
      {steps.length > 5 && <p class="quiet">and {steps.length - 5} more steps</p>}
    </li>
  );
}
