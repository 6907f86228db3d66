import { useMemo, useRef, useState } from 'preact/hooks';
import { me } from '../api/client';
import type { ApprovalSummary } from '../api/types';
import { permissions } from '../model/approval';
import { itemCount, itemInputs, rowName } from '../model/batch';
import { batchRows, type Row } from '../model/item-rows';
import { dropItem } from '../model/votes';
import { Warnings } from './approval-summary';
import { Dialog, FormFooter } from './dialog';
import { TextField } from './form/text-field';
import { InputView } from './input-view';
import { LoadInputs, useSecrets } from './inputs';
import { ItemTable } from './item-table';
import { UntrustedText } from './untrusted-text';
import { useSubmit } from './use-submit';
import { useFocusAfterRender } from './use-vote-focus';

interface Props {
  item: ApprovalSummary;
  /** Called after an item was dropped. Without it, the table is read-only. */
  refresh: (() => void) | undefined;
}

/** The items that one vote covers. A truncated list is never displayed, because it could appear complete. */
export function BatchReview({ item, refresh }: Props) {
  const { inputs, control } = useSecrets(item);
  const [opened, setOpened] = useState<Row>();
  const [dropping, setDropping] = useState<Row>();
  const droppedRow = useRef<Element | null>(null);
  const focus = useFocusAfterRender();
  const rows = useMemo(() => batchRows(item, itemInputs(inputs) ?? []), [item, inputs]);
  const { remaining = 0, dropped = [] } = item.approval.batch ?? {};
  if (inputs === undefined)
    return (
      <p class="notice">One vote covers {itemCount(remaining)}. You do not have permission to view them.</p>
    );
  if (item.inputsAreCut) return <LoadInputs items={[item]} isAutomatic />;
  const canDrop = refresh && permissions(item, me.value).canReject;
  const rejection = dropped.find(({ stepId }) => stepId === opened?.stepId);
  const onDropped = () => {
    setDropping(undefined);
    refresh?.();
    focus(() => (droppedRow.current?.nextElementSibling ?? droppedRow.current)?.querySelector('button'));
  };
  return (
    <>
      <p class="table-rule">
        One vote covers {itemCount(remaining)}. Rejecting a row removes only that item.
      </p>
      {control}
      <ItemTable
        rows={rows}
        definition={item.definition}
        open={setOpened}
        controls={(row) =>
          canDrop && (
            <button
              type="button"
              class="reject"
              aria-label={`Reject ${rowName(row.stepId)}`}
              onClick={(event) => {
                droppedRow.current = event.currentTarget.closest('tr');
                setDropping(row);
              }}
            >
              Reject
            </button>
          )
        }
      />
      {opened && (
        <Dialog title={rowName(opened.stepId)} close={() => setOpened(undefined)}>
          <RowDetails item={item} row={opened} />
          {rejection && (
            <p class="notice">
              Rejected by {rejection.by}: <UntrustedText text={rejection.reason} />
            </p>
          )}
          <div class="actions">
            <button type="button" onClick={() => setOpened(undefined)}>
              Close
            </button>
          </div>
        </Dialog>
      )}
      {canDrop && dropping && (
        <DropDialog item={item} row={dropping} onDropped={onDropped} close={() => setDropping(undefined)} />
      )}
    </>
  );
}

interface RowProps {
  item: ApprovalSummary;
  row: Row;
}

function RowDetails({ item, row }: RowProps) {
  if (row.inputs === undefined) return <p>This item is skipped, because its condition is false.</p>;
  return (
    <>
      <InputView inputs={row.inputs} definition={item.definition} />
      <Warnings labels={row.warnings} />
    </>
  );
}

function DropDialog({
  item,
  row,
  onDropped,
  close,
}: RowProps & { onDropped: () => void; close: () => void }) {
  const [reason, setReason] = useState('');
  const { submit, isBusy, failure } = useSubmit(async () => {
    const outcome = await dropItem(item, row.stepId, reason);
    if (outcome.kind !== 'counted') throw new Error(outcome.message);
    onDropped();
  });
  return (
    <Dialog title={`Reject ${rowName(row.stepId).toLowerCase()}?`} close={close}>
      <form onSubmit={submit}>
        <RowDetails item={item} row={row} />
        <p class="notice">
          This item will not run, and cannot be restored. The other items still require approval.
        </p>
        <TextField label="Reason" value={reason} change={setReason} required />
        <FormFooter close={close} failure={failure} isDisabled={isBusy || !reason.trim()}>
          Reject item
        </FormFooter>
      </form>
    </Dialog>
  );
}
