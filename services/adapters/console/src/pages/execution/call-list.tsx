import type { CallSummary } from '../../api/types';
import { callLink } from '../../model/call';
import { CallOutcome, CallTitle } from '../../parts/call';
import { go } from '../../router';

interface Props {
  executionId: string;
  calls: CallSummary[];
  chosen: string | undefined;
}

/** The calls of one request. The panel of a batch lists its items, so only the selected item appears here. */
export function CallList({ executionId, calls, chosen }: Props) {
  const select = (event: MouseEvent, link: string) => {
    if (event.metaKey || event.ctrlKey || event.shiftKey) return;
    // An ordinary link would scroll to the top, away from the call's details.
    event.preventDefault();
    go(link, 'replace');
  };
  return (
    <ol class="call-list" aria-label="Calls">
      {calls
        .filter(({ itemOf, stepId }) => !itemOf || stepId === chosen)
        .map((call) => {
          const link = callLink(executionId, call.stepId);
          return (
            <li key={call.stepId}>
              <a
                href={link}
                aria-current={call.stepId === chosen ? 'true' : undefined}
                onClick={(event) => select(event, link)}
              >
                <CallTitle call={call} />
                <CallOutcome call={call} />
              </a>
            </li>
          );
        })}
    </ol>
  );
}
