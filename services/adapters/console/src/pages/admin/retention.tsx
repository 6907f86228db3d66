import type { ComponentChild } from 'preact';
import { useState } from 'preact/hooks';
import { may } from '../../api/client';
import { invoke } from '../../api/invoke';
import type { Output } from '../../api/types';
import { countOf } from '../../model/count';
import { InvalidField, splitList } from '../../model/form-input';
import { describePeriod, parsePeriod, permanentText, recordName, searchValues } from '../../model/retention';
import { Acknowledge, FormDialog, SelectField, TextField, type Values } from '../../parts/form-dialog';
import { EmptyState, useLoad } from '../../parts/load';
import { LoadStatus, Row, Section } from '../../parts/settings';
import { Timestamp } from '../../parts/time';
import { UntrustedText } from '../../parts/untrusted-text';
import { WhoCan } from '../../parts/who-can';
import { DeletionDeadline, PermanentReason, TargetLink } from './records';

export function Retention() {
  const [dialog, open] = useState<ComponentChild>(null);
  const retention = useLoad('retention', (signal) => invoke('retention.get', {}, signal));
  if (!retention.value) return <LoadStatus of={retention} />;
  const { keepMs, lastErasedAt, deleteBy, legalHolds } = retention.value;
  const close = () => {
    open(null);
    retention.reload();
  };
  const button = (label: string, content: ComponentChild) =>
    !may('retention.manage') ? (
      <WhoCan grant="retention.manage" to="change this" />
    ) : (
      <button type="button" onClick={() => open(content)}>
        {label}
      </button>
    );
  return (
    <>
      <Section
        title="Retention period"
        about="How long finished executions and tasks are kept after their last event."
      >
        <LoadStatus of={retention} />
        <ul>
          <Row
            title={keepMs ? `Data is kept for ${describePeriod(keepMs)}` : 'Data is kept indefinitely'}
            controls={button('Change period…', <SetPeriod close={close} />)}
          >
            <p class="facts">
              <span>
                {lastErasedAt ? (
                  <>
                    Last erasure: <Timestamp at={lastErasedAt} />
                  </>
                ) : (
                  'Nothing has been erased.'
                )}
              </span>
            </p>
            {deleteBy && <DeletionDeadline at={deleteBy} />}
          </Row>
        </ul>
      </Section>
      <Section
        title="Legal holds"
        about="A legal hold prevents every kind of erasure. It does not stop work."
        controls={button('Place legal hold…', <PlaceHold close={close} />)}
      >
        {legalHolds.length === 0 && <EmptyState title="No legal holds" />}
        <ul>
          {legalHolds.map((hold) => (
            <Row
              key={hold.name}
              tone="held"
              title={hold.name}
              controls={button('Release…', <ReleaseHold name={hold.name} close={close} />)}
            >
              <p class="facts">
                {hold.reason && (
                  <span>
                    <UntrustedText text={hold.reason} />
                  </span>
                )}
                <span>
                  placed by <b>{hold.placedBy}</b>, <Timestamp at={hold.placedAt} />
                </span>
              </p>
              <Scope hold={hold} />
            </Row>
          ))}
        </ul>
      </Section>
      {dialog}
    </>
  );
}

function Scope({ hold }: { hold: Output<'retention.get'>['legalHolds'][number] }) {
  const targets = [
    ...hold.executionIds.map((id) => `execution:${id}`),
    ...hold.taskIds.map((id) => `task:${id}`),
  ];
  const values = hold.values?.length ?? 0;
  if (targets.length + values === 0) return <p>Covers the whole workspace</p>;
  return (
    <>
      {values > 0 && <p>Covers all present and later matches of {countOf(values, 'search value')}</p>}
      {targets.length > 0 && (
        <details>
          <summary>
            {values > 0 ? 'Began with' : 'Covers'} {countOf(targets.length, 'item')}
          </summary>
          {targets.map((id) => (
            <p key={id}>
              <TargetLink id={id} />
            </p>
          ))}
        </details>
      )}
    </>
  );
}

function SetPeriod({ close }: { close: () => void }) {
  const [unit, setUnit] = useState('days');
  const save = ({ text }: Values) =>
    invoke('retention.set', {
      keepMs: unit ? parsePeriod(text('keepMs'), unit) : undefined,
      reason: permanentText('reason', text('reason')),
    });
  return (
    <FormDialog title="Change the retention period" confirm="Save period" action={save} close={close}>
      <div class="settings-pair">
        <SelectField
          name="unit"
          label="Keep data"
          onChange={setUnit}
          options={[
            ['days', 'For a number of days'],
            ['years', 'For a number of years'],
            ['', 'Indefinitely'],
          ]}
        />
        {unit && <TextField name="keepMs" label={`Number of ${unit}`} isRequired />}
      </div>
      <PermanentReason />
      {unit && (
        <Acknowledge>
          I understand that older data will be erased permanently, unless it is under a legal hold.
        </Acknowledge>
      )}
    </FormDialog>
  );
}

function PlaceHold({ close }: { close: () => void }) {
  const [scope, setScope] = useState('executionIds');
  const isPerson = scope === 'containing';
  const place = ({ text }: Values) => {
    const entries = isPerson ? searchValues(text(scope)) : splitList(text(scope));
    // Without entries, the hold would cover the whole workspace.
    if (scope && entries.length === 0) {
      throw new InvalidField(scope, `Enter at least one ${isPerson ? 'value' : 'ID'}.`);
    }
    const searched = isPerson ? entries : [];
    return invoke('retention.hold', {
      name: recordName(text('name'), searched),
      reason: permanentText('reason', text('reason'), searched),
      ...(scope ? { [scope]: entries } : {}),
    });
  };
  return (
    <FormDialog title="Place a legal hold" confirm="Place legal hold" action={place} close={close}>
      <TextField
        name="name"
        label="Name"
        hint="For example, case-12. Use an existing name to extend that hold."
        isRequired
      />
      <SelectField
        name="scope"
        label="Scope"
        onChange={setScope}
        options={[
          ['executionIds', 'Specific executions'],
          ['taskIds', 'Specific tasks'],
          ['containing', 'A person’s present and later data'],
          ['', 'The whole workspace'],
        ]}
      />
      {isPerson && (
        <TextField
          name="containing"
          label="Values that identify the person"
          hint="One per line, such as an email address or a customer number. Include every spelling. A value under 4 characters matches only a user’s name."
          isMultiline
        />
      )}
      {scope && !isPerson && (
        <TextField
          name={scope}
          label={scope === 'taskIds' ? 'Task IDs' : 'Execution IDs'}
          hint="One per line."
          isMultiline
        />
      )}
      <PermanentReason />
    </FormDialog>
  );
}

function ReleaseHold({ name, close }: { name: string; close: () => void }) {
  return (
    <FormDialog
      title={`Release ${name}?`}
      confirm="Release legal hold"
      close={close}
      action={({ text }) =>
        invoke('retention.release', { name, reason: permanentText('reason', text('reason')) })
      }
    >
      <p>
        If the held data has expired or its erasure was requested, it can be erased at once, and permanently.
      </p>
      <PermanentReason />
    </FormDialog>
  );
}
