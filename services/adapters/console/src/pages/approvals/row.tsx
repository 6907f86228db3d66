import { may, me } from '../../api/client';
import type { ApprovalSummary } from '../../api/types';
import { permissions, warningClass } from '../../model/approval';
import { type Group, idOf, requestKey, titleText, warningSummary } from '../../model/inbox';
import type { ApprovalOutcome } from '../../model/votes';
import { OutcomeLabel } from '../../parts/approval-outcome';
import { RequestTitle } from '../../parts/approval-summary';
import { Risk } from '../../parts/status-icon';
import { Age } from '../../parts/time';
import { withQuery } from '../../router';
import type { OpenRequest } from './use-open-request';

/** Longer opening words of a title are shortened before its amount and its target. */
const OPENING_CHARS_MAX = 16;

interface Props {
  url: URL;
  items: Group;
  outcomes: ReadonlyMap<string, ApprovalOutcome>;
  isCurrent: boolean;
  selected: ReadonlySet<string>;
  select: (items: ApprovalSummary[], isSelected: boolean) => void;
  open: OpenRequest;
}

/** One request or list in the inbox. Its height is fixed, so that a decision moves no other row. */
export function RequestRow({ url, items, outcomes, isCurrent, selected, select, open }: Props) {
  const pending = items.filter((item) => !outcomes.has(idOf(item)));
  const votable = pending.filter((item) => permissions(item, me.value).canApprove);
  const chosen = votable.filter((item) => selected.has(idOf(item)));
  const item = pending[0] ?? items[0];
  const outcome = outcomes.get(idOf(item));
  const isList = items.length > 1;
  const counted = pending.length > 0 ? pending : items;
  const [opening, ...values] = item.summary?.title.parts ?? [];
  const isWordy =
    !isList && values.length > 0 && opening?.kind === 'text' && opening.text.length > OPENING_CHARS_MAX;
  const onClick = (event: MouseEvent) => {
    if (event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    open(item, isCurrent ? 'details' : undefined);
  };
  return (
    <li class={outcome ? 'inbox-row over' : 'inbox-row'} data-row="preview">
      {votable.length > 0 && (
        <label>
          <input
            type="checkbox"
            data-key="x"
            aria-label={`Select: ${titleText(counted)}`}
            checked={chosen.length === votable.length}
            indeterminate={chosen.length > 0 && chosen.length < votable.length}
            onChange={() => select(votable, chosen.length < votable.length)}
          />
        </label>
      )}
      <a
        href={withQuery(url, { request: requestKey(item) })}
        aria-current={isCurrent || undefined}
        onClick={onClick}
      >
        <span class={isWordy ? 'inbox-title wordy' : 'inbox-title'} title={titleText(counted)}>
          <RequestTitle item={item} list={isList ? counted : undefined} />
        </span>
        <Age at={item.openedAt} />
        <span class="inbox-meta">
          <span>{item.actorId}</span>
          {pending.some(({ riskTier }) => riskTier === 'high') && <Risk tier="high" />}
          {!outcome && votable.length === 0 && may('execution.approve') && <span>For another approver</span>}
          {!outcome && <RowWarnings items={items} outcomes={outcomes} />}
          {outcome &&
            (isList ? <span>No longer pending</span> : <OutcomeLabel item={item} outcome={outcome} />)}
        </span>
      </a>
    </li>
  );
}

function RowWarnings({ items, outcomes }: Pick<Props, 'items' | 'outcomes'>) {
  const labels = warningSummary(items, (id) => !outcomes.has(id));
  const first = labels.find((label) => warningClass(label) !== 'warning-routine') ?? labels[0];
  if (!first) return null;
  return (
    <span class={`inbox-warning ${warningClass(first)}`} title={labels.join(', ')}>
      {first}
      {labels.length > 1 && ` +${labels.length - 1}`}
    </span>
  );
}
