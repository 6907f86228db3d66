import { useState } from 'preact/hooks';
import { may } from '../../api/client';
import { invoke } from '../../api/invoke';
import { useFeed } from '../../api/shared-feed';
import { countOf } from '../../model/count';
import { permanentText } from '../../model/retention';
import { FormDialog } from '../../parts/form-dialog';
import { EmptyState, useLoad } from '../../parts/load';
import { LoadStatus, Row, Section } from '../../parts/settings';
import { Timestamp } from '../../parts/time';
import { Message, UntrustedText } from '../../parts/untrusted-text';
import { useSubmit } from '../../parts/use-submit';
import { WhoCan } from '../../parts/who-can';
import { saveFile } from '../../save-file';
import { ErasureMatches } from './erasure-matches';
import { ErasureSearch, type Matches } from './erasure-search';
import { DeletionDeadline, PermanentReason, TargetLink } from './records';

const TONES = { pending: 'active', completed: 'done', cancelled: 'idle' } as const;

export function Erasure() {
  const [isSearching, setSearching] = useState(false);
  const [matches, setMatches] = useState<Matches>();
  const [cancelling, setCancelling] = useState('');
  const requests = useLoad('erasures', (signal) => invoke('erasure.list', {}, signal));
  useFeed({
    onEvents: (events) => events.some(({ type }) => type.includes('.erasure.')) && requests.reload(),
    restart: requests.reload,
  });
  const mayRequest = may('erasure.request');
  return (
    <>
      {matches && (
        <ErasureMatches matches={matches} clear={() => setMatches(undefined)} refresh={requests.reload} />
      )}
      <Section
        title="Erasure requests"
        about="By default, data becomes unreadable within a minute, and its bytes are deleted within an hour."
        controls={
          !mayRequest ? (
            <WhoCan grant="erasure.request" to="erase data" />
          ) : (
            !matches && (
              <button type="button" class="main" onClick={() => setSearching(true)}>
                Find data to erase…
              </button>
            )
          )
        }
      >
        <LoadStatus of={requests} />
        {requests.value?.delay && (
          <p class="settings-row" role="status">
            <span>
              <b>Delayed:</b> <Message text={requests.value.delay} />
            </span>
          </p>
        )}
        {requests.value?.items.length === 0 && <EmptyState title="No erasure requests" />}
        <ul>
          {requests.value?.items.map((request) => (
            <Row
              key={request.name}
              tone={TONES[request.status]}
              title={request.name}
              controls={
                <>
                  {request.erased > 0 && !request.deleteBy && <ReceiptButton name={request.name} />}
                  {mayRequest && request.pending.length > 0 && (
                    <button type="button" onClick={() => setCancelling(request.name)}>
                      Cancel request…
                    </button>
                  )}
                </>
              }
            >
              <p class="facts">
                <b>{request.deleteBy && request.pending.length === 0 ? 'deleting' : request.status}</b>
                <span>
                  <UntrustedText text={request.reason} />
                </span>
                <span>
                  requested by <b>{request.requestedBy}</b>, <Timestamp at={request.requestedAt} />
                </span>
                <span>{countOf(request.erased, 'item')} erased</span>
              </p>
              {request.deleteBy && <DeletionDeadline at={request.deleteBy} />}
              {request.status === 'completed' && (
                <p>
                  The bytes were deleted: <Timestamp at={request.updatedAt} />
                </p>
              )}
              {request.pending.length > 0 && <Pending name={request.name} targets={request.pending} />}
            </Row>
          ))}
        </ul>
      </Section>
      {isSearching && <ErasureSearch onFound={setMatches} close={() => setSearching(false)} />}
      {cancelling && (
        <FormDialog
          title={`Cancel ${cancelling}?`}
          confirm="Cancel request"
          close={() => setCancelling('')}
          action={({ text }) =>
            invoke('erasure.cancel', {
              name: cancelling,
              reason: permanentText('reason', text('reason')),
            }).finally(requests.reload)
          }
        >
          <p>
            This request will not erase its pending items. Items that were already erased cannot be restored.
          </p>
          <PermanentReason />
        </FormDialog>
      )}
    </>
  );
}

function ReceiptButton({ name }: { name: string }) {
  const { submit, isBusy, failure } = useSubmit(async () => {
    const { receipt } = await invoke('erasure.list', { name });
    if (!receipt) throw new Error('The projector has no checkpoint key to sign the receipt with.');
    saveFile(`${name}.receipt`, receipt, 'application/octet-stream');
  });
  return (
    <>
      <button type="button" aria-busy={isBusy} onClick={submit}>
        Download receipt
      </button>
      {failure && <small role="alert">{failure}</small>}
    </>
  );
}

function Pending({ name, targets }: { name: string; targets: string[] }) {
  const [isOpen, setOpen] = useState(false);
  const details = useLoad(`${isOpen} ${targets.length}`, async (signal) =>
    isOpen ? invoke('erasure.list', { name }, signal) : undefined,
  );
  const obstacles = new Map(details.value?.obstacles?.map(({ id, obstacle }) => [id, obstacle]));
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{countOf(targets.length, 'pending item')}, still readable</summary>
      <LoadStatus of={details} />
      {details.value &&
        targets.map((id) => (
          <p key={id}>
            <TargetLink id={id} />{' '}
            {obstacles.get(id) && <Message text={`cannot be erased yet: ${obstacles.get(id)}`} />}
          </p>
        ))}
    </details>
  );
}
