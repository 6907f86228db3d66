import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { listActions } from '../../api/catalog';
import { may } from '../../api/client';
import { allPages } from '../../api/invoke';
import { InvalidField } from '../../model/form-input';
import { NO_CURRENCY } from '../../model/money';
import {
  argumentNames,
  defaultPosition,
  fieldsOf,
  lacksCurrency,
  movesMoney,
  type RuleFields,
  ruleOf,
  selectedActions,
} from '../../model/rule-form';
import { type Rule, ruleSentence, without } from '../../model/rules';
import { SentenceText } from '../../parts/call';
import { Dialog, FormFooter } from '../../parts/dialog';
import { Segments } from '../../parts/form/segments';
import { useLoad } from '../../parts/load';
import { LoadStatus } from '../../parts/settings';
import { Message } from '../../parts/untrusted-text';
import '../../styles/rules.css';
import {
  AmountFields,
  ConditionFields,
  Controls,
  Input,
  LimitFields,
  Select,
  ToolFields,
} from './rule-fields';
import { RulesReview } from './rules-review';

const DECISIONS = { allow: 'Allow', ask: 'Ask for approval', deny: 'Deny' };

/** The limit of the project file's format. */
const REASON_LENGTH = 250;

interface Props {
  rules: Rule[];
  /** The index of the rule to edit. */
  index?: number | undefined;
  /** The teams of the project file. */
  teams: string[];
  onActivated: () => void;
  close: () => void;
}

async function loadChoices() {
  const [actions, pages] = await Promise.all([
    listActions(),
    may('principal.read') ? allPages('principal.list', { limit: 500 }) : [],
  ]);
  const principals = pages.flatMap(({ items }) => items);
  const teams = principals.flatMap(({ grants }) => grants).filter((grant) => grant.startsWith('team.'));
  const people = principals.filter(({ roles }) => roles.some((role) => role.endsWith('approver')));
  return {
    actions,
    agents: principals.filter(({ type }) => type === 'agent').map(({ id }) => id),
    approvers: [...new Set(teams.map((grant) => grant.slice('team.'.length))), ...people.map(({ id }) => id)],
  };
}

function parse(fields: RuleFields): Rule | InvalidField {
  try {
    if ([...fields.reason].length > REASON_LENGTH) {
      throw new InvalidField('reason', `Use at most ${REASON_LENGTH} characters.`);
    }
    return ruleOf(fields);
  } catch (error) {
    if (error instanceof InvalidField) return error;
    throw error;
  }
}

export function RuleForm({ rules, index, teams, onActivated, close }: Props) {
  const original = index === undefined ? undefined : rules[index];
  const others = rules.filter((_, at) => at !== index);
  const choices = useLoad('choices', loadChoices);
  const { actions = [], agents = [], approvers = [] } = choices.value ?? {};
  const [entered, setFields] = useState(() => fieldsOf(original ?? { ask: [''] }));
  const selected = selectedActions(actions, entered.tools);
  const hasCurrency = !lacksCurrency(selected);
  const fields = hasCurrency ? entered : { ...entered, currency: NO_CURRENCY, limitCurrency: NO_CURRENCY };
  const [chosenPosition, setPosition] = useState(index);
  const [isSubmitted, setSubmitted] = useState(false);
  const [isReviewing, setReviewing] = useState(false);
  const position = chosenPosition ?? defaultPosition(fields, others);
  const rule = parse(fields);

  if (isReviewing && !(rule instanceof InvalidField)) {
    const edit = (current: Rule[]) => {
      const kept = original ? without(current, original) : current;
      return [...kept.slice(0, position), rule, ...kept.slice(position)];
    };
    return (
      <RulesReview
        title={original ? 'Change this rule?' : 'Add this rule?'}
        confirm="Activate rule"
        message={`${original ? 'Change' : 'Add'} rule: ${ruleSentence(rule).text}`}
        edit={edit}
        onActivated={() => {
          close();
          onActivated();
        }}
        close={() => setReviewing(false)}
      />
    );
  }

  const hasMoney = selected.some(movesMoney);
  const change = (changes: Partial<RuleFields>) => setFields((before) => ({ ...before, ...changes }));
  const props = { fields, change };
  const group = (name: string, label: string, content: ComponentChildren) => (
    <fieldset class="rule-group">
      <legend>{label}</legend>
      <div>
        {content}
        {isSubmitted && rule instanceof InvalidField && rule.field === name && (
          <p role="alert">
            <Message text={rule.message} />
          </p>
        )}
      </div>
    </fieldset>
  );
  const text = (
    name: 'agents' | 'approvers' | 'reason',
    label: string,
    placeholder: string,
    list?: string[],
  ) =>
    group(
      name,
      label,
      <Controls>
        <Input
          label={label}
          placeholder={placeholder}
          {...(list && { suggestions: list })}
          value={fields[name]}
          change={(value) => change({ [name]: value })}
        />
      </Controls>,
    );
  const positions = [...others.map((other, at) => `Before ${at + 1}: ${ruleSentence(other).text}`), 'Last'];
  const submit = (event: Event) => {
    event.preventDefault();
    setSubmitted(true);
    setReviewing(!(rule instanceof InvalidField));
  };
  return (
    <Dialog title={original ? 'Edit rule' : 'Add a rule'} close={close}>
      <form class="settings-form rule-form" autocomplete="off" onSubmit={submit}>
        <LoadStatus of={choices} />
        <Segments
          label="Decision"
          options={DECISIONS}
          value={fields.decision}
          change={(decision) => change({ decision })}
        />
        {group('tools', 'Tools', <ToolFields {...props} actions={actions} />)}
        {(hasMoney || fields.comparison) &&
          group('amount', 'Amount', <AmountFields {...props} hasCurrency={hasCurrency} />)}
        {group('conditions', 'Only when', <ConditionFields {...props} names={argumentNames(selected)} />)}
        {text('agents', 'Agents', 'Any agent', agents)}
        {fields.decision === 'allow' &&
          group('limit', 'Limit', <LimitFields {...props} hasMoney={hasMoney} hasCurrency={hasCurrency} />)}
        {fields.decision === 'ask' && (
          <>
            {text('approvers', 'Approvers', 'Any approver, or names with commas', [...teams, ...approvers])}
            {group(
              'quorum',
              'Votes needed',
              <Controls>
                <Input
                  label="Votes needed"
                  isShort
                  value={fields.quorum}
                  change={(quorum) => change({ quorum })}
                />
              </Controls>,
            )}
          </>
        )}
        {text('reason', 'Reason', 'Optional. Agents and approvers see it')}
        {others.length > 0 &&
          group(
            'position',
            'Position',
            <Controls>
              <Select<string>
                label="Position"
                options={Object.fromEntries(positions.entries())}
                value={String(position)}
                change={(value) => setPosition(Number(value))}
              />
            </Controls>,
          )}
        {!(rule instanceof InvalidField) && (
          <p class="rule-preview">
            <SentenceText sentence={ruleSentence(rule)} />
          </p>
        )}
        <FormFooter close={close} isDisabled={false}>
          Review rule
        </FormFooter>
      </form>
    </Dialog>
  );
}
