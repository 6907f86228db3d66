/** Labels the fields that changed since a request, and reads their money. */
import type { Json } from '../api/json';
import type { ApprovalSummary, InputChange } from '../api/types';
import { withValueAt } from './form-values';
import { namesOf, rowFields } from './input-fields';
import type { MoneyValue } from './money';
import { amountOf, moneyLabel, unitAt } from './money-inputs';
import { type FormValue, isObject, Schema } from './schema';

export interface ChangedValue {
  value: Json | undefined;
  amount?: MoneyValue | undefined;
}

interface ChangedField {
  path: string;
  label: string;
  before: ChangedValue;
  after: ChangedValue;
}

export function changedFields(item: ApprovalSummary, change: InputChange): ChangedField[] {
  const { definition, inputs, stepId } = item;
  // The action's definition does not describe the values of other steps.
  const corrections = (item.changes ?? []).filter(
    (one) => one.kind === 'correction' && one.stepId === stepId,
  );
  const index = corrections.indexOf(change);
  const isOwn = index >= 0 && isObject(inputs);
  const labelled = isOwn ? rowFields(inputs, new Schema(definition?.inputSchema)) : [];
  /** Reads a value in the currency that applied before the given corrections. */
  const read = (value: Json | undefined, path: string, later: InputChange[]): ChangedValue => {
    if (!isOwn || later.some(({ hasMoreFields }) => hasMoreFields)) return { value };
    const earlier = later
      .flatMap(({ fields }) => fields ?? [])
      .reduceRight<FormValue>((all, field) => withValueAt(all, namesOf(field.path), field.before), inputs);
    return { value, amount: amountOf(value, unitAt(definition?.moneyInputs, earlier, path)) };
  };
  return (change.fields ?? []).map(({ path, ...values }) => {
    const before = read(values.before, path, corrections.slice(index));
    const after = read(values.after, path, corrections.slice(index + 1));
    const label = labelled.find(({ pointer }) => pointer === path)?.label ?? (path || '/');
    return { path, label: before.amount && after.amount ? moneyLabel(label) : label, before, after };
  });
}
