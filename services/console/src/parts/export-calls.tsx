import { allActivity, type Filter } from '../api/activity';
import { callLink, plainText } from '../model/call';
import type { CsvRow } from '../model/csv';
import { createdAt, type Entry, entriesOf } from '../model/story';
import { absoluteLink, ExportButton } from './export-button';

/** Exports one row for each call of the executions that match a filter. */
export function ExportCalls({ name, filter }: { name: string; filter: Filter }) {
  async function* rows(signal: AbortSignal) {
    for await (const execution of allActivity(filter, signal)) yield* entriesOf(execution).map(rowOf);
  }
  return <ExportButton name={name} rows={rows} />;
}

function rowOf({ call, execution }: Entry): CsvRow {
  const currency = call.amount?.currency;
  return {
    Time: createdAt(execution),
    Requester: execution.actorId,
    Summary: plainText(call.title),
    Tool: call.tool,
    Target: call.target,
    Amount: call.amount,
    // Unlike the amount, this column can be summed: it omits what was stopped, failed or returned.
    Moved: call.moved?.find((one) => one.currency === currency),
    Currency: currency,
    Outcome: call.outcomeText,
    Approvers: call.approvedBy?.join(', '),
    Reason: call.reason && plainText(call.reason),
    Link: absoluteLink(callLink(execution.executionId, execution.calls && call.stepId)),
  };
}
