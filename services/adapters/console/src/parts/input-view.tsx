import type { Json } from '../api/json';
import { fileEdit, isCommandField, shellTokens } from '../model/code-inputs';
import { type Definition, type InputField, inputFields } from '../model/input-fields';
import type { MoneyValue } from '../model/money';
import { amountOf, moneyLabel, unitAt } from '../model/money-inputs';
import { isObject, isSecretReference, pointerTo, Schema } from '../model/schema';
import { Money } from './call';
import { Diff } from './diff';
import { CodeText, UntrustedText } from './untrusted-text';
import { Value } from './value';

interface Props {
  inputs: Json;
  definition: Definition;
}

/** Every input, labelled by the action's schema. A frame separates the requester's content from the card's facts. */
export function InputView({ inputs, definition }: Props) {
  const amountAt = (pointer: string, value: Json) =>
    amountOf(value, unitAt(definition?.moneyInputs, inputs, pointer));
  return (
    <div class="input-view">
      <Input value={inputs} schema={new Schema(definition?.inputSchema)} pointer="" amountAt={amountAt} />
    </div>
  );
}

interface InputProps {
  value: Json;
  schema: Schema;
  pointer: string;
  amountAt: (pointer: string, value: Json) => MoneyValue | undefined;
}

function Input({ value, schema, pointer, amountAt }: InputProps) {
  if (typeof value === 'boolean') return <>{value ? 'Yes' : 'No'}</>;
  const amount = amountAt(pointer, value);
  if (amount) return <Money amount={amount} />;
  if (Array.isArray(value) && value.length > 0) {
    return (
      <ol>
        {value.map((one, index) => (
          <li key={index}>
            <Input value={one} schema={schema.item} pointer={pointerTo(pointer, index)} amountAt={amountAt} />
          </li>
        ))}
      </ol>
    );
  }
  const fields = isObject(value) && !isSecretReference(value) ? inputFields(value, schema) : [];
  if (fields.length === 0) return <Value value={value} />;
  // An undeclared field may be ignored by the tool, so it must not appear to be the edit.
  const hasSchema = schema.fields.length > 0;
  const edit = fileEdit(fields.filter(({ label }) => label || !hasSchema));
  const rest = fields.filter(({ name }) => !edit?.names.includes(name));
  return (
    <>
      {rest.length > 0 && (
        <dl class="value">
          {rest.map((field) => (
            <div key={field.name}>
              <dt title={field.schema.text('description')}>
                <FieldLabel field={field} isMoney={!!amountAt(pointerTo(pointer, field.name), field.value)} />
                {hasSchema && !field.label && <small> (added by the requester)</small>}
              </dt>
              <dd>
                {isCommandField(field.name) && typeof field.value === 'string' ? (
                  <Command text={field.value} />
                ) : (
                  <Input
                    value={field.value}
                    schema={field.schema}
                    pointer={pointerTo(pointer, field.name)}
                    amountAt={amountAt}
                  />
                )}
                {field.isDefault && <small> (default)</small>}
              </dd>
            </div>
          ))}
        </dl>
      )}
      {edit && <Diff title={edit.title} lines={edit.lines} />}
    </>
  );
}

export function FieldLabel({ field: { name, label }, isMoney }: { field: InputField; isMoney: boolean }) {
  return label ? (
    <UntrustedText text={isMoney ? moneyLabel(label) : label} />
  ) : (
    <code>
      <UntrustedText text={JSON.stringify(name)} length={120} />
    </code>
  );
}

function Command({ text }: { text: string }) {
  return (
    <pre class="shell-command">
      {shellTokens(text).map((token, index) => (
        <span key={index} class={`shell-${token.kind}`}>
          <CodeText text={token.text} />
        </span>
      ))}
    </pre>
  );
}
