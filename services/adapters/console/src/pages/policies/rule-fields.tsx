/** The controls of the rule form. */
import type { ComponentChildren } from 'preact';
import { useId } from 'preact/hooks';
import type { ActionSummary } from '../../api/types';
import type { ConditionRow, RuleFields } from '../../model/rule-form';
import { OPERATORS } from '../../model/rules';
import { isBuiltIn } from '../../model/setup';

export interface FieldsProps {
  fields: RuleFields;
  change: (changes: Partial<RuleFields>) => void;
}

const PERIODS = { hour: 'per hour', day: 'per day', month: 'per month' };

const replaced = <T,>(items: T[], index: number, ...item: T[]) =>
  items.flatMap((other, at) => (at === index ? item : [other]));

interface SelectProps<Value extends string> {
  label: string;
  options: Partial<Record<Value, string>>;
  value: Value;
  change: (value: Value) => void;
}

export function Select<Value extends string>({ label, options, value, change }: SelectProps<Value>) {
  return (
    <select aria-label={label} value={value} onChange={(event) => change(event.currentTarget.value as Value)}>
      {Object.entries<string | undefined>(options).map(([one, text]) => (
        <option key={one} value={one}>
          {text}
        </option>
      ))}
    </select>
  );
}

interface InputProps {
  label: string;
  value: string;
  change: (value: string) => void;
  placeholder?: string;
  suggestions?: string[];
  isShort?: boolean;
}

export function Input({ label, value, change, placeholder, suggestions, isShort }: InputProps) {
  const id = useId();
  return (
    <>
      <input
        aria-label={label}
        class={isShort ? 'rule-short' : undefined}
        value={value}
        placeholder={placeholder}
        list={suggestions && id}
        autocapitalize="off"
        spellcheck={false}
        onInput={(event) => change(event.currentTarget.value)}
      />
      {suggestions && (
        <datalist id={id}>
          {suggestions.map((one) => (
            <option key={one} value={one} />
          ))}
        </datalist>
      )}
    </>
  );
}

export function Controls({ children }: { children: ComponentChildren }) {
  return <div class="rule-controls">{children}</div>;
}

function Remove({ label, remove }: { label: string; remove: () => void }) {
  return (
    <button type="button" class="plain" aria-label={label} onClick={remove}>
      Remove
    </button>
  );
}

export function ToolFields({ fields, change, actions }: FieldsProps & { actions: ActionSummary[] }) {
  const { tools } = fields;
  const keys = [...new Set(actions.map(({ skillKey }) => skillKey))];
  keys.sort((one, other) => Number(isBuiltIn(one)) - Number(isBuiltIn(other)));
  const offered = ['', '*', ...keys, ...actions.map(({ skillKey, action }) => `${skillKey}/${action}`)];
  return (
    <>
      {tools.map((tool, index) => (
        <Controls key={index}>
          <select
            aria-label={index === 0 ? 'Tool' : `Tool ${index + 1}`}
            value={tool}
            onChange={(event) => change({ tools: replaced(tools, index, event.currentTarget.value) })}
          >
            <option value="">Select a tool</option>
            <option value="*">Any tool</option>
            {!offered.includes(tool) && <option value={tool}>{tool}</option>}
            {keys.map((key) => (
              <optgroup key={key} label={key}>
                <option value={key}>Any tool of {key}</option>
                {actions
                  .filter(({ skillKey }) => skillKey === key)
                  .map(({ action }) => (
                    <option key={action} value={`${key}/${action}`}>
                      {key}/{action}
                    </option>
                  ))}
              </optgroup>
            ))}
          </select>
          {tools.length > 1 && (
            <Remove
              label={`Remove tool ${index + 1}`}
              remove={() => change({ tools: replaced(tools, index) })}
            />
          )}
        </Controls>
      ))}
      {(fields.only || tools.some((tool) => tool && !/^[^*]+\/[^*]+$/.test(tool))) && (
        <Controls>
          <Select
            label="Kind of calls"
            options={{ '': 'Reads and writes', reads: 'Only reads', writes: 'Only writes' }}
            value={fields.only}
            change={(only) => change({ only })}
          />
        </Controls>
      )}
      <button type="button" class="minor" onClick={() => change({ tools: [...tools, ''] })}>
        Add another tool
      </button>
    </>
  );
}

export function AmountFields({ fields, change, hasCurrency }: FieldsProps & { hasCurrency: boolean }) {
  return (
    <Controls>
      <Select
        label="Amount condition"
        options={{ '': 'Any amount', 'up to': 'Up to', over: 'Over' }}
        value={fields.comparison}
        change={(comparison) => change({ comparison })}
      />
      {fields.comparison && (
        <>
          <Input label="Amount" value={fields.amount} change={(amount) => change({ amount })} />
          {hasCurrency && (
            <Input
              label="Currency"
              isShort
              value={fields.currency}
              change={(currency) =>
                change({ currency, ...(fields.limit ? {} : { limitCurrency: currency }) })
              }
            />
          )}
        </>
      )}
    </Controls>
  );
}

export function ConditionFields({
  fields: { conditions },
  change,
  names,
}: FieldsProps & { names: string[] }) {
  const empty: ConditionRow = { argument: '', operator: 'is', value: '' };
  return (
    <>
      {conditions.map((row, index) => {
        const edit = (changes: Partial<ConditionRow>) =>
          change({ conditions: replaced(conditions, index, { ...row, ...changes }) });
        const number = index + 1;
        return (
          <Controls key={index}>
            <Input
              label={`Argument ${number}`}
              placeholder="Argument"
              suggestions={names}
              value={row.argument}
              change={(argument) => edit({ argument })}
            />
            <Select
              label={`Comparison ${number}`}
              options={OPERATORS}
              value={row.operator}
              change={(operator) => edit({ operator })}
            />
            {row.operator !== 'any' && (
              <Input
                label={`Value ${number}`}
                placeholder={row.operator === 'sql' ? 'read or write' : 'Value'}
                value={row.value}
                change={(value) => edit({ value })}
              />
            )}
            <Remove
              label={`Remove condition ${number}`}
              remove={() => change({ conditions: replaced(conditions, index) })}
            />
          </Controls>
        );
      })}
      {conditions.length > 0 && <small>To accept several values, repeat the argument.</small>}
      <button type="button" class="minor" onClick={() => change({ conditions: [...conditions, empty] })}>
        Add a condition
      </button>
    </>
  );
}

export function LimitFields({
  fields,
  change,
  hasMoney,
  hasCurrency,
}: FieldsProps & { hasMoney: boolean; hasCurrency: boolean }) {
  const money = hasMoney || fields.limitKind === 'money' ? { money: 'Total amount' } : {};
  return (
    <>
      <Controls>
        <Select
          label="Kind of limit"
          options={{ '': 'No limit', calls: 'Number of calls', ...money }}
          value={fields.limitKind}
          change={(limitKind) => change({ limitKind })}
        />
        {fields.limitKind && (
          <Input label="Limit" value={fields.limit} change={(limit) => change({ limit })} />
        )}
        {fields.limitKind === 'money' && hasCurrency && (
          <Input
            label="Currency of the limit"
            isShort
            value={fields.limitCurrency}
            change={(limitCurrency) => change({ limitCurrency })}
          />
        )}
        {fields.limitKind && (
          <Select<string>
            label="Period"
            options={{ ...PERIODS, [fields.period]: `per ${fields.period}` }}
            value={fields.period}
            change={(period) => change({ period })}
          />
        )}
      </Controls>
      {fields.limitKind && (
        <label class="check">
          <input
            type="checkbox"
            checked={fields.isPerAgent}
            onChange={() => change({ isPerAgent: !fields.isPerAgent })}
          />
          Count each agent separately
        </label>
      )}
    </>
  );
}
