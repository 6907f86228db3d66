/** Display text for `budget.updated` events. They carry no `amountText`, so only step counts are shown. */
import type { JsonObject } from '../api/json';

interface Reservation {
  executionId: string;
  stepId: string;
}

interface BudgetUpdate {
  name?: string;
  window?: string;
  change?: { reserved?: Reservation; released?: Reservation; imported?: string };
  reserved?: { count?: number };
}

export function budgetChange(data: JsonObject): string {
  const { change, reserved } = data as BudgetUpdate;
  const what = change?.reserved
    ? `Budget reserved for ${change.reserved.stepId}`
    : change?.released
      ? `Budget reservation released for step ${change.released.stepId}`
      : change?.imported
        ? 'Budget usage imported from an earlier release'
        : 'Budget updated';
  const count = reserved?.count;
  return count === undefined ? what : `${what}; ${count} ${count === 1 ? 'step' : 'steps'} reserved in total`;
}

export function budgetName(data: JsonObject): string {
  const { name = 'Budget', window } = data as BudgetUpdate;
  return window ? `${name} (${window})` : name;
}
