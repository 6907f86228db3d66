import { get } from '../api/client';
import type { ExecutionAnswer, ExecutionSummary } from '../api/types';
import { stateOfRecord } from '../model/history';
import { ordered } from '../model/tracks';
import { sentence, standing, stepStanding } from '../model/words';
import { Explained } from './explained';
import { useLoad } from './load';
import { Said } from './said';
import { Signal } from './signal';
import { present } from './time';

/** The steps that are named below a row. The page of the execution has all of them. */
const STEPS = 12;

/** Details of an execution of the list: readers need not go to its page and back. */
export function RowDetails({ row }: { row: ExecutionSummary }) {
  const { value, error } = useLoad(`${row.executionId} ${row.updatedAt}`, (signal) =>
    get<ExecutionAnswer>(`/v1/executions/${row.executionId}`, {}, signal),
  );
  const steps = ordered((value?.execution.steps ?? []).map((step) => ({ ...step, needs: step.needs ?? [] })));
  return (
    <div class="board-more" role="row">
      <div role="cell">
        {!value &&
          (error ? <p>This could not be loaded. It is tried again with the next change.</p> : <p>…</p>)}
        {value?.explanation && <Explained items={value.explanation} end={standing(row).tone} />}
        {value && !value.explanation && (
          <p>
            <Said text={sentence(stateOfRecord(value.execution), present())} />
          </p>
        )}
        {steps.length > 0 && (
          <ul class="board-steps" aria-label="Steps">
            {steps.slice(0, STEPS).map((step) => {
              const { tone, word } = stepStanding(step);
              return (
                <li key={step.id}>
                  <a href={`/executions/${row.executionId}?step=${encodeURIComponent(step.id)}`} title={word}>
                    <Signal tone={tone} size={12} />
                    <bdi>{step.id}</bdi>
                    <span class="unseen-text">: {word}</span>
                  </a>
                </li>
              );
            })}
            {steps.length > STEPS && <li class="quiet">and {steps.length - STEPS} more</li>}
          </ul>
        )}
      </div>
    </div>
  );
}
