import type { Json } from '../api/json';
import { fileEdit, isCommandField, shellTokens } from '../model/code-inputs';
import { type Definition, type InputField, inputFields } from '../model/input-fields';
import { isNumber, isObject, isSecretReference, pointerTo, Schema } from '../model/schema';
import { Diff } from './diff';
import { CodeText, UntrustedText } from './untrusted-text';
import { Value } from './value';

interface Props {
  inputs: Json;
  definition: Definition;
  amountText: string | undefined;
}

/** Every input, labelled by the action's schema. A frame separates the requester's content from the card's facts. */
export function InputView({ inputs, definition, amountText }: Props) {
  const amountAt = (pointer: string) => (definition?.amountInputs.includes(pointer) ? amountText : undefined);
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
  amountAt: (pointer: string) => string | undefined;
}

function Input({ value, schema, pointer, amountAt }: InputProps) {
  if (typeof value === 'boolean') return <>{value ? 'Yes' : 'No'}</>;
  if (isNumber(value) && amountAt(pointer))
    return (
      <>
        {amountAt(pointer)} <small>sent as {String(value)}</small>
      </>
    );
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
                <FieldLabel field={field} />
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

export function FieldLabel({ field: { name, label } }: { field: InputField }) {
  return label ? (
    <UntrustedText text={label} />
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
