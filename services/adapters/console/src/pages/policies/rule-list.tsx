import { may } from '../../api/client';
import { invoke } from '../../api/invoke';
import { decisionOf, type Rule, ruleSentence } from '../../model/rules';
import { SentenceText } from '../../parts/call';
import { useLoad } from '../../parts/load';
import { StatusIcon } from '../../parts/status-icon';
import { UntrustedText } from '../../parts/untrusted-text';
import { RuleNote } from './change-review';

const TONES = { allow: 'done', ask: 'person', deny: 'refused' } as const;

interface Props {
  rules: Rule[];
  /** The hash of the active policy. */
  hash: string | undefined;
  /** Absent if the rules are read-only. */
  controls: { edit: (index: number) => void; remove: (rule: Rule) => void } | undefined;
}

export function RuleList({ rules, hash, controls }: Props) {
  // Tools and users change after a rule is written, so the rules are checked again.
  const { value: checked } = useLoad(`${hash}`, async (signal) =>
    controls && may('policy.activate') ? invoke('policy.prepare', { rules }, signal) : undefined,
  );
  const all = checked && checked.basedOn === hash ? [...checked.errors, ...checked.warnings] : [];
  const notes = (index: number | undefined) =>
    all
      .filter(({ rule }) => rule === index)
      .map(({ message }) => (
        <p key={message} class="note settings-info">
          <RuleNote text={message.replace(/^rule \d+: /, '')} />
        </p>
      ));
  return (
    <>
      {notes(undefined)}
      <ol aria-label="Rules">
        {rules.map((rule, index) => (
          <li key={index} class="settings-row rule-row" data-row tabIndex={-1}>
            <span class="rule-number">{index + 1}</span>
            <StatusIcon tone={TONES[decisionOf(rule)]} />
            <div class="settings-main">
              <SentenceText sentence={ruleSentence(rule)} />
              {rule.reason && (
                <small>
                  “<UntrustedText text={rule.reason} />”
                </small>
              )}
              {notes(index)}
            </div>
            {controls && (
              <div class="settings-controls">
                <button
                  type="button"
                  aria-label={`Edit rule ${index + 1}`}
                  onClick={() => controls.edit(index)}
                >
                  Edit…
                </button>
                <button
                  type="button"
                  aria-label={`Remove rule ${index + 1}`}
                  onClick={() => controls.remove(rule)}
                >
                  Remove…
                </button>
              </div>
            )}
          </li>
        ))}
      </ol>
    </>
  );
}
