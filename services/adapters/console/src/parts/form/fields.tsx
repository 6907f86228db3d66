/** The labeled fields of a generated form, including nested objects, lists and unions. */
import { useContext, useId, useRef, useState } from 'preact/hooks';
import { isWithin, type Problem } from '../../model/form-values';
import { moneyLabel } from '../../model/money-inputs';
import { type FormObject, type FormValue, fieldOf, pointerTo, Schema } from '../../model/schema';
import { Line, Message, UntrustedText } from '../untrusted-text';
import { ChoiceControl, type ControlProps, JsonControl, NumberControl, StringControl } from './controls';
import { canEditAsMoney, MoneyContext, MoneyControl } from './money-control';

interface Props extends ControlProps {
  label: string;
  /** The field's name in the submitted JSON. */
  name?: string;
  path: string;
  /** The problems at or below `path`. */
  problems: Problem[];
}

const CONTROLS = { choice: ChoiceControl, string: StringControl, number: NumberControl, json: JsonControl };
const GROUPS = { object: ObjectFields, array: ListItems, union: Variants };
/** Longer lists are edited as JSON. */
const ITEMS_MAX = 100;

export function Field(props: Props) {
  const { schema, value, change, name, path, problems, isRequired } = props;
  const id = useId();
  const unit = useContext(MoneyContext).unitAt(path);
  // Decided once, so that the control is not replaced while the user types.
  const [needsJson] = useState(
    () => !schema.canDisplay(value) || (Array.isArray(value) && value.length > ITEMS_MAX),
  );
  const [isMoney] = useState(() => unit && schema.control !== 'choice' && canEditAsMoney(value, unit));
  const money = isMoney ? unit : undefined;
  const control = money ? 'number' : needsJson ? 'json' : schema.control;
  const label = money ? moneyLabel(props.label) : props.label;
  // The description of an input in minor units usually explains that unit, which would mislead.
  const description = money?.isMinor ? undefined : schema.text('description');
  const hint = description && (
    <small id={`${id}-hint`}>
      <UntrustedText text={description} length={240} />
    </small>
  );
  const notes = (
    <>
      {name && !money && letters(name) !== letters(label) && (
        <code>
          <Line text={name} />
        </code>
      )}
      {!isRequired && <small>optional</small>}
      {schema.isNullable && (isRequired || value === null || schema.keywords.default !== null) && (
        <button
          type="button"
          class="minor"
          aria-label={`Set to null: ${label}`}
          aria-pressed={value === null}
          onClick={() => change(value === null ? undefined : null)}
        >
          Set to null
        </button>
      )}
    </>
  );
  if (control === 'object' || control === 'array' || control === 'union') {
    const Group = GROUPS[control];
    const isClosed = control === 'object' && !value;
    return (
      <fieldset class="form-group" aria-labelledby={id}>
        <div class="form-label">
          <b id={id}>
            <Line text={label} />
          </b>
          {notes}
          {!isRequired && value !== undefined && value !== null && (
            <button
              type="button"
              class="minor"
              aria-label={`Omit ${label}`}
              onClick={() => change(undefined)}
            >
              Omit
            </button>
          )}
          {isClosed && (
            <button
              type="button"
              class="minor"
              aria-label={`Add ${label}`}
              onClick={() => change(schema.initial())}
            >
              Add
            </button>
          )}
        </div>
        {hint}
        {isClosed ? (
          <Problems {...{ path, problems }} />
        ) : (
          <div class="form-nested">
            <Group {...props} />
          </div>
        )}
      </fieldset>
    );
  }
  const Control = CONTROLS[control];
  const attributes = {
    id,
    'aria-required': isRequired,
    'aria-invalid': problems.length > 0,
    'aria-describedby':
      [hint && `${id}-hint`, problems.length > 0 && `${id}-problems`].filter(Boolean).join(' ') || undefined,
  };
  return (
    <div class="form-field">
      <div class={path || control !== 'json' ? 'form-label' : 'visually-hidden'}>
        <label for={id}>
          <Line text={control === 'json' ? `${label} (JSON)` : label} />
        </label>
        {notes}
      </div>
      {hint}
      {money ? (
        <MoneyControl {...props} unit={money} attributes={attributes} />
      ) : (
        <Control {...props} attributes={attributes} />
      )}
      {unit?.isMinor && !money && <small>This amount is in minor units, such as cents.</small>}
      <Problems id={`${id}-problems`} {...{ path, problems }} />
    </div>
  );
}

const letters = (text: string) => text.toLowerCase().replace(/[\s_-]/g, '');

function Problems({ id, path, problems }: Pick<Props, 'path' | 'problems'> & { id?: string }) {
  if (problems.length === 0) return null;
  return (
    <div id={id} class="form-problems" role="alert">
      {problems.map((problem) => (
        <p key={problem.path + problem.message}>
          {problem.path !== path && <code>{problem.path} </code>}
          <Message text={problem.message} />
        </p>
      ))}
    </div>
  );
}

function childAt(parent: Props, name: string | number) {
  const path = pointerTo(parent.path, name);
  return { path, problems: parent.problems.filter((problem) => isWithin(problem.path, path)) };
}

/** The problems that no child displays. */
function GroupProblems({ path, problems, names }: Props & { names: (string | number)[] }) {
  const own = problems.filter(
    (problem) => !names.some((name) => isWithin(problem.path, pointerTo(path, name))),
  );
  return <Problems path={path} problems={own} />;
}

export function ObjectFields(props: Props) {
  const value = props.value as FormObject;
  const declared = props.schema.fields;
  // Undeclared fields are submitted too, so they must be visible.
  const [initialNames] = useState(Object.keys(value));
  const undeclared = initialNames.filter((name) => !declared.some((field) => field.name === name));
  const fields = [
    ...declared,
    ...undeclared.map((name) => ({ name, schema: new Schema({}), isRequired: false })),
  ];
  const set = (name: string, field: FormValue) => {
    const next = { ...value, [name]: field };
    if (field === undefined) delete next[name];
    props.change(next);
  };
  return (
    <>
      {fields.map((field) => (
        <Field
          key={field.name}
          {...field}
          {...childAt(props, field.name)}
          label={field.schema.text('title') ?? field.name}
          value={fieldOf(value, field.name)}
          change={(next) => set(field.name, next)}
        />
      ))}
      <GroupProblems {...props} names={fields.map(({ name }) => name)} />
    </>
  );
}

function ListItems(props: Props) {
  const { schema, value, change, label } = props;
  const items: FormValue[] = Array.isArray(value) ? value : [];
  // A removal shifts the indexes, so the remaining items must not keep their controls' state.
  const [removals, setRemovals] = useState(0);
  const add = useRef<HTMLButtonElement>(null);
  const remove = (index: number) => {
    change(items.filter((_, at) => at !== index));
    setRemovals(removals + 1);
    add.current?.focus();
  };
  return (
    <>
      {items.map((item, index) => (
        <div class="form-item" key={`${removals} ${index}`}>
          <Field
            {...childAt(props, index)}
            schema={schema.item}
            label={`${label} ${index + 1}`}
            value={item}
            isRequired
            change={(next) => change(items.map((one, at) => (at === index ? next : one)))}
          />
          <button
            type="button"
            class="minor"
            aria-label={`Remove ${label} ${index + 1}`}
            onClick={() => remove(index)}
          >
            Remove
          </button>
        </div>
      ))}
      <button
        ref={add}
        type="button"
        class="minor"
        aria-label={`Add item to ${label}`}
        onClick={() => {
          change([...items, schema.item.initial()]);
          // The new item is rendered first, in an earlier microtask.
          queueMicrotask(() =>
            add.current?.previousElementSibling
              ?.querySelector<HTMLElement>('input, select, textarea')
              ?.focus(),
          );
        }}
      >
        Add item
      </button>
      <GroupProblems {...props} names={[...items.keys()]} />
    </>
  );
}

function Variants(props: Props) {
  const { schema, value, change, label, path, problems, isRequired } = props;
  const { variants } = schema;
  const [index, setIndex] = useState(() =>
    value === undefined && !isRequired ? -1 : schema.variantIndex(value),
  );
  const variant = value === null && schema.isNullable ? undefined : variants[index];
  const choose = (next: number) => {
    setIndex(next);
    change(variants[next]?.initial());
  };
  const fields = { value, change, path, problems, isRequired, label: `${label} value` };
  const Content = variant?.control === 'object' && value ? ObjectFields : Field;
  return (
    <>
      <select
        aria-label={`Type of ${label}`}
        value={variant ? index : -1}
        onChange={(event) => choose(Number(event.currentTarget.value))}
      >
        <option value={-1}>{value === null ? 'null' : 'Not set'}</option>
        {variants.map((one, at) => (
          <option key={at} value={at}>
            {variantName(one)}
          </option>
        ))}
      </select>
      {variant ? <Content key={index} {...fields} schema={variant} /> : <Problems {...{ path, problems }} />}
    </>
  );
}

function variantName(variant: Schema): string {
  const tag = variant.fields.find(({ schema }) => schema.choices.length === 1)?.schema.choices[0];
  const names = variant.fields
    .slice(0, 3)
    .map(({ name }) => name)
    .join(', ');
  return variant.text('title') ?? String(tag ?? (names || variant.text('type') || 'JSON'));
}
