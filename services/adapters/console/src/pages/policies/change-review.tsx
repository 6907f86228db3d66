import type { ComponentChildren } from 'preact';
import { activatePolicy, activePolicy } from '../../api/policy';
import type { Bundle, Output } from '../../api/types';
import { countOf } from '../../model/count';
import { managedBy } from '../../model/managed';
import { differsBeyondRules, diffsOf, textsOf } from '../../model/policy-draft';
import { type Rule, ruleChanges, ruleSentence, rulesOf } from '../../model/rules';
import { SentenceText } from '../../parts/call';
import { Diff } from '../../parts/diff';
import { Acknowledge, FormDialog, TextField, type Values } from '../../parts/form-dialog';
import { useLoad } from '../../parts/load';
import { LoadStatus } from '../../parts/settings';
import { Message, UntrustedText } from '../../parts/untrusted-text';
import { PastCalls, usePastCalls } from './past-calls';

export type Prepared = Output<'policy.prepare'>;

/** The server's limit for the message of an activation. */
const MESSAGE_LENGTH = 300;

const CHANGES = { added: 'New', removed: 'Removed', moved: 'Moved' };

interface Props {
  title: string;
  confirm: string;
  /** The suggested message for the history. */
  message: string;
  /** Derives the new policy from the active one. A new `revision` calls it again. */
  prepare: (active: Bundle | undefined) => Promise<Prepared>;
  revision?: number;
  /** Returns a control that fixes an error. */
  remedy?: (error: Prepared['errors'][number]) => ComponentChildren;
  /** Whether someone else wrote the bundle, so that its rules may not describe its Cedar. */
  showsSource?: boolean;
  onActivated: () => void;
  close: () => void;
}

/** Shows what a change of the policy does, and activates it. */
export function ChangeReview({
  title,
  confirm,
  message,
  prepare,
  revision,
  remedy,
  showsSource = false,
  onActivated,
  close,
}: Props) {
  const review = useLoad(`review ${revision}`, async () => {
    const active = await activePolicy();
    const prepared = await prepare(active?.bundle);
    if (active && prepared.basedOn !== active.summary.hash) throw new Error('The policy has just changed.');
    return { active: active?.bundle, prepared, key: `${revision} ${prepared.basedOn}` };
  });
  const { active, prepared, key = '' } = review.value ?? {};
  const bundle = prepared?.bundle;
  const diffs = bundle ? diffsOf(textsOf(active ?? {}), textsOf(bundle)) : [];
  const changes = bundle ? ruleChanges(rulesOf(active), rulesOf(bundle)) : [];
  const past = usePastCalls(key, active, diffs.length > 0 ? bundle : undefined);
  const activate = async ({ text }: Values) => {
    if (!bundle) return;
    await activatePolicy({ bundle, basedOn: prepared.basedOn, message: text('message') }, review.reload);
    onActivated();
  };
  const isStale = review.isLoading || review.error !== undefined;
  return (
    <FormDialog
      title={title}
      confirm={confirm}
      action={activate}
      close={close}
      isDisabled={isStale || diffs.length === 0 || past.isLoading}
    >
      <LoadStatus of={review} />
      {prepared && (
        <div key={key} class="settings-review">
          {prepared.errors.map((error) => (
            <p key={error.message} class="note" role="alert">
              <RuleNote text={error.message} /> {remedy?.(error)}
            </p>
          ))}
          <ul class="rule-changes">
            {changes.map(({ kind, rule, number }) => (
              <ChangedRule key={`${kind} ${number}`} kind={kind} rule={rule} number={number} />
            ))}
          </ul>
          {bundle && diffs.length === 0 && <p>This would change nothing in the active policy.</p>}
          <Notes prepared={prepared} file={managedBy(active).file} />
          {diffs.length > 0 && (
            <>
              <PastCalls of={past} />
              <details
                open={showsSource || changes.length === 0 || differsBeyondRules(active ?? {}, bundle ?? {})}
              >
                <summary>Advanced: changes in Cedar and settings</summary>
                {diffs.map((diff) => (
                  <Diff key={diff.title} {...diff} />
                ))}
              </details>
            </>
          )}
        </div>
      )}
      {diffs.length > 0 && <MessageField initial={message} />}
    </FormDialog>
  );
}

export function MessageField({ initial = '' }: { initial?: string }) {
  return (
    <TextField
      name="message"
      label="Message (optional)"
      initial={[...initial].slice(0, MESSAGE_LENGTH).join('')}
      hint="What changes, and why. It stays in the history permanently."
    />
  );
}

/** A note from the compiler, as a sentence. */
export function RuleNote({ text }: { text: string }) {
  return <Message text={`${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith('?') ? '' : '.'}`} />;
}

function ChangedRule({ kind, rule, number }: { kind: keyof typeof CHANGES; rule: Rule; number: number }) {
  return (
    <li class={`rule-${kind}`}>
      <small>
        {CHANGES[kind]} rule {number}
      </small>
      <SentenceText sentence={ruleSentence(rule)} />
      {rule.reason && (
        <small>
          “<UntrustedText text={rule.reason} />”
        </small>
      )}
    </li>
  );
}

function Notes({ prepared, file }: { prepared: Prepared; file: string }) {
  const { kept, warnings, newlyAutomatic, loweredRisks } = prepared;
  return (
    <>
      {kept.includes('trust') && (
        <p class="note settings-info">
          That version trusted other publishers or keys. The current ones are kept.
        </p>
      )}
      {kept.includes('project') && (
        <p class="note settings-info">
          What <code>{file}</code> manages is kept. To change that, edit the file.
        </p>
      )}
      {warnings.map(({ message }) => (
        <p key={message} class="note settings-info">
          <RuleNote text={message} />
        </p>
      ))}
      {newlyAutomatic.length > 0 && (
        <details open={newlyAutomatic.length <= 5}>
          <summary>
            <b>{countOf(newlyAutomatic.length, 'tool')}</b> would run without approval in more cases
          </summary>
          <ul>
            {newlyAutomatic.map((tool) => (
              <li key={tool}>
                <Message text={tool} />
              </li>
            ))}
          </ul>
        </details>
      )}
      {loweredRisks.length > 0 && (
        <Acknowledge>
          Lower the high risk of <b>{loweredRisks.join(', ')}</b> for the matching calls
        </Acknowledge>
      )}
    </>
  );
}
