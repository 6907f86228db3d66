import { get } from '../api/client';
import type { ExecutionSummary } from '../api/types';
import { describeProgress } from '../model/batch';
import { stateOfRecord } from '../model/history';
import { sentence, statusLabel, stepLabel } from '../model/labels';
import { ordered } from '../model/plan-graph';
import { ExplanationList } from './explanation';
import { useLoad } from './load';
import { StatusIcon } from './status-icon';
import { serverNow } from './time';
import { UntrustedText } from './untrusted-text';

/** The maximum number of steps listed below a row. The execution page lists all of them. */
const STEPS = 12;

/** Inline details for a row of the executions list, so that users do not have to leave the list. */
export function RowDetails({ row }: { row: ExecutionSummary }) {
  const { value, error } = useLoad(`${row.executionId} ${row.updatedAt}`, (signal) =>
    get<'execution.get'>(`/v1/executions/${row.executionId}`, {}, signal),
  );
  const state = value && stateOfRecord(value.execution);
  const steps = ordered([...(state?.steps.values() ?? [])].filter((step) => !step.itemOf));
  return (
    <div class="board-more" role="row">
      <div role="cell">
        {!value &&
          (error ? (
            <p>Could not load the details. They will reload when the execution changes.</p>
          ) : (
            <p>…</p>
          ))}
        {value?.explanation && <ExplanationList items={value.explanation} end={statusLabel(row).tone} />}
        {state && !value?.explanation && (
          <p>
            <UntrustedText text={sentence(state, serverNow())} />
          </p>
        )}
        {steps.length > 0 && (
          <ul class="board-steps" aria-label="Steps">
            {steps.slice(0, STEPS).map((step) => {
              const { tone, label } = stepLabel(step);
              return (
                <li key={step.id}>
                  <a
                    href={`/executions/${row.executionId}?step=${encodeURIComponent(step.id)}`}
                    title={label}
                  >
                    <StatusIcon tone={tone} size={12} />
                    <bdi>{step.id}</bdi>
                    {step.batch && ` (${describeProgress(step.batch)})`}
                    <span class="visually-hidden">: {label}</span>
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
