import { allActivity, type Filter } from '../api/activity';
import { callLink, plainText } from '../model/call';
import type { CsvRow } from '../model/csv';
import { currencyCode } from '../model/money';
import { createdAt, type Entry, itemizedEntriesOf } from '../model/story';
import { absoluteLink, ExportButton } from './export-button';

/** Exports one row for each call of the executions that match a filter. */
export function ExportCalls({ name, filter }: { name: string; filter: Filter }) {
  async function* rows(signal: AbortSignal) {
    for await (const execution of allActivity(filter, signal))
      yield* itemizedEntriesOf(execution).flatMap(rowsOf);
  }
  return <ExportButton name={name} rows={rows} />;
}

/** A batch that paid in several currencies has one row for each. */
function rowsOf({ call, execution }: Entry): CsvRow[] {
  const currencies = new Set([call.amount ?? [], call.moved ?? []].flat().map(({ currency }) => currency));
  return (currencies.size > 0 ? [...currencies] : [undefined]).map((currency) => ({
    Time: createdAt(execution),
    Requester: execution.actorId,
    Summary: plainText(call.title),
    Tool: call.tool,
    Target: call.target,
    Amount: call.amount?.currency === currency ? call.amount : undefined,
    // Unlike the amount, this column can be summed: it omits what was stopped, failed or returned.
    Moved: call.moved?.find((one) => one.currency === currency),
    Currency: currencyCode(currency),
    Outcome: call.outcomeText,
    Approvers: call.approvedBy?.join(', '),
    Reason: call.reason && plainText(call.reason),
    Account: call.account,
    Link: absoluteLink(callLink(execution.executionId, execution.calls && call.stepId)),
  }));
}
