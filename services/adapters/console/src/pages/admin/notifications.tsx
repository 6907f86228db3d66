import type { ComponentChild } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError, may } from '../../api/client';
import { invoke } from '../../api/invoke';
import { activePolicy } from '../../api/policy';
import type { Output } from '../../api/types';
import { InvalidField, splitList } from '../../model/form-input';
import type { StatusLabel } from '../../model/labels';
import { managedBy } from '../../model/managed';
import { applyRuleChange, type Rule, TRIGGERS } from '../../model/notice-rules';
import { Checkboxes, FormDialog, TextField, type Values } from '../../parts/form-dialog';
import { EmptyState, useLoad } from '../../parts/load';
import { LoadStatus, Row, Section } from '../../parts/settings';
import { Timestamp } from '../../parts/time';
import { Message } from '../../parts/untrusted-text';
import { useSubmit } from '../../parts/use-submit';
import { WhoCan } from '../../parts/who-can';

type Destination = Output<'notice.test'>['destination'];

const NO_NOTIFIER = 'The notifier is not responding, so no notifications are sent. Contact an operator.';
const STATES: Record<Destination['state'], StatusLabel> = {
  ready: { tone: 'done', label: 'Ready' },
  failing: { tone: 'failed', label: 'Failing' },
  unknown: { tone: 'failed', label: 'Not configured' },
};

async function saveRule(before: Rule | undefined, after: Rule | undefined) {
  const { rules, version } = await invoke('notice.list', {});
  try {
    await invoke('notice.set', { rules: applyRuleChange(rules, before, after), basedOn: version });
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== 'VERSION_CONFLICT') throw error;
    throw new Error('Someone else has just changed the rules, so nothing was saved. Try again.');
  }
}

const triggersOf = (rule: Rule) => rule.on.map((trigger) => TRIGGERS[trigger]).join(', ');

export function Notifications() {
  const [dialog, open] = useState<ComponentChild>(null);
  const notices = useLoad('notices', (signal) => invoke('notice.list', {}, signal));
  const health = useLoad('health', async (signal) =>
    may('health.read') ? invoke('health.get', {}, signal) : undefined,
  );
  const policy = useLoad('policy', () => activePolicy());
  const managed = managedBy(policy.value?.bundle);
  const isManaged = ({ to }: Rule) => to.every((name) => managed.destinations.includes(name));
  if (!notices.value) return <LoadStatus of={notices} />;
  const { rules, destinations } = notices.value;
  const names = [
    ...new Set([...destinations.map(({ name }) => name), ...rules.flatMap(({ to }) => to)]),
  ].sort();
  const isAway = health.value?.services.some(
    ({ service, state }) => service === 'notifier' && state === 'away',
  );
  const close = () => {
    open(null);
    notices.reload();
  };
  const edit = (rule?: Rule) => open(<RuleForm rule={rule} names={names} close={close} />);
  const remove = (rule: Rule) =>
    open(
      <FormDialog
        title="Delete this rule?"
        confirm="Delete rule"
        action={() => saveRule(rule, undefined)}
        close={close}
      >
        <p>
          It notifies <b>{rule.to.join(', ')}</b> of these events: {triggersOf(rule)}.
        </p>
      </FormDialog>,
    );
  return (
    <>
      <Section
        title="Notification rules"
        about="Each rule sends events to destinations. It applies to events that occur after you save it."
        controls={
          !may('notice.set') ? (
            <WhoCan grant="notice.set" to="change notifications" />
          ) : (
            <button type="button" class="main" onClick={() => edit()}>
              Add rule…
            </button>
          )
        }
      >
        <LoadStatus of={notices} />
        {rules.length === 0 && (
          <EmptyState title="No notification rules">
            Nobody is notified of pending approvals or failures.
          </EmptyState>
        )}
        <ul>
          {rules.map((rule, index) => (
            <Row
              key={index}
              title={triggersOf(rule)}
              controls={
                may('notice.set') &&
                !isManaged(rule) && (
                  <>
                    <button type="button" onClick={() => edit(rule)}>
                      Edit…
                    </button>
                    <button type="button" class="reject" onClick={() => remove(rule)}>
                      Delete…
                    </button>
                  </>
                )
              }
            >
              <p class="facts">
                <span>
                  to <b>{rule.to.join(', ')}</b>
                </span>
                {rule.minutesBefore && <span>{rule.minutesBefore} min before expiry</span>}
                {isManaged(rule) && <span class="quiet">to change it, edit {managed.file}</span>}
              </p>
            </Row>
          ))}
        </ul>
      </Section>
      <Section
        title="Destinations"
        about="Slack channels, mailboxes and webhooks. An operator configures their addresses on the server."
      >
        {isAway && <p class="note">{NO_NOTIFIER}</p>}
        {names.length === 0 && (
          <EmptyState title="No destinations in use">
            A destination appears here once a rule uses it.
          </EmptyState>
        )}
        <ul>
          {names.map((name) => (
            <DestinationRow
              key={name}
              name={name}
              status={isAway ? undefined : destinations.find((it) => it.name === name)}
              refresh={notices.reload}
            />
          ))}
        </ul>
      </Section>
      {dialog}
    </>
  );
}

function DestinationRow({
  name,
  status,
  refresh,
}: {
  name: string;
  status: Destination | undefined;
  refresh: () => void;
}) {
  const [isDelivered, setDelivered] = useState(false);
  const test = useSubmit(async () => {
    setDelivered(false);
    const { destination } = await invoke('notice.test', { destination: name });
    refresh();
    if (destination.state !== 'ready')
      throw new Error(`The test failed: ${destination.error ?? STATES[destination.state].label}`);
    setDelivered(true);
  });
  const isUnanswered = test.error instanceof ApiError && test.error.code === 'OUTCOME_PENDING';
  return (
    <Row
      tone={status ? STATES[status.state].tone : 'idle'}
      title={name}
      controls={
        may('notice.set') && (
          <button type="button" onClick={test.submit}>
            {test.isBusy ? 'Sending…' : 'Send test message'}
          </button>
        )
      }
    >
      <p class="facts">
        {status ? (
          <span>
            {STATES[status.state].label} since <Timestamp at={status.since} />
          </span>
        ) : (
          'The notifier has not reported a status.'
        )}
        {status?.kind && <span>{status.kind}</span>}
        {status?.error && !test.failure && (
          <span>
            <Message text={status.error} />
          </span>
        )}
        <b role="status">{isDelivered && 'The destination accepted the test message.'}</b>
      </p>
      {test.failure && (
        <p class="note" role="alert">
          <Message text={isUnanswered ? NO_NOTIFIER : test.failure} />
        </p>
      )}
    </Row>
  );
}

function RuleForm({ rule, names, close }: { rule: Rule | undefined; names: string[]; close: () => void }) {
  const save = async ({ list, text }: Values) => {
    const [on, to, minutes] = [list('on') as Rule['on'], splitList(text('to')), text('minutesBefore')];
    if (on.length === 0) throw new InvalidField('on', 'Select at least one event.');
    const invalid = to.find((name) => !/^[a-z0-9-]+$/.test(name));
    if (invalid)
      throw new InvalidField('to', `Invalid name \`${invalid}\`: use lowercase letters, digits and hyphens.`);
    if (minutes && !(/^[1-9]\d*$/.test(minutes) && Number(minutes) <= 10_080)) {
      throw new InvalidField('minutesBefore', 'Enter a whole number from 1 to 10080.');
    }
    if (minutes && !on.includes('approval.expires')) {
      throw new InvalidField(
        'minutesBefore',
        `Select “${TRIGGERS['approval.expires']}”, or clear this field.`,
      );
    }
    await saveRule(rule, { on, to, ...(minutes ? { minutesBefore: Number(minutes) } : {}) });
  };
  return (
    <FormDialog title={rule ? 'Edit the rule' : 'Add a rule'} confirm="Save rule" action={save} close={close}>
      <Checkboxes name="on" label="Events" options={Object.entries(TRIGGERS)} initial={rule?.on ?? []} />
      <TextField
        name="to"
        label="Destinations"
        initial={rule?.to.join(', ') ?? ''}
        isRequired
        hint={`Names that your operator configured, separated by commas.${names.length > 0 ? ` In use: ${names.join(', ')}.` : ''}`}
      />
      <TextField
        name="minutesBefore"
        label="Minutes before expiry (optional)"
        initial={String(rule?.minutesBefore ?? '')}
        hint="When to send the reminder for an expiring approval. The default is 60."
      />
    </FormDialog>
  );
}
