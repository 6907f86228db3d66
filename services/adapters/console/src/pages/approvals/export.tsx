import { get } from '../../api/client';
import { callLink, plainText } from '../../model/call';
import { currencyCode } from '../../model/money';
import { absoluteLink, ExportButton } from '../../parts/export-button';

/** Exports every pending approval that matches the inbox's filters. */
export function ExportApprovals({ all, executionId }: { all: boolean; executionId: string | null }) {
  async function* rows(signal: AbortSignal) {
    let cursor: string | undefined;
    do {
      const page = await get<'approval.list'>(
        '/v1/approvals',
        { all, executionId, cursor, limit: 200 },
        signal,
      );
      yield* page.items.map(({ summary, ...item }) => ({
        'Waiting since': new Date(item.openedAt),
        Requester: item.actorId,
        Summary: summary && plainText(summary.title),
        Tool: summary?.tool,
        Target: summary?.target,
        Amount: item.amount,
        Currency: currencyCode(item.amount?.currency),
        Outcome: summary?.outcomeText,
        Reason: summary?.reason && plainText(summary.reason),
        Link: absoluteLink(callLink(item.executionId, item.stepId)),
      }));
      cursor = page.nextCursor;
    } while (cursor);
  }
  return (
    <p class="inbox-note">
      <ExportButton name="approvals" rows={rows} />
    </p>
  );
}
