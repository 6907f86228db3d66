// Selects controls by their visible names.

export const button = (scope, name) => scope.getByRole('button', { name, exact: true });
export const row = (page, name) =>
  page.getByRole('listitem').filter({ has: page.getByRole('heading', { name, exact: true }) });

/** The inbox's rows for an execution. */
export const requestRow = (page, executionId) =>
  page.getByRole('list', { name: 'Requests' }).locator(`li:has(a[href*="request=${executionId}"])`);

/** Opens an execution's last request in the inbox, and returns its details. */
export async function openRequest(page, executionId) {
  await requestRow(page, executionId).last().getByRole('link').click();
  return page.getByRole('article').filter({ has: page.locator(`a[href^="/executions/${executionId}"]`) });
}

/** Fills the text fields of the open dialog, by label. */
export async function fill(page, fields) {
  for (const [name, value] of Object.entries(fields))
    await page.getByRole('dialog').getByRole('textbox', { name }).fill(value);
}

/** Submits the open dialog, and waits for it to close or to display the expected `error`. */
export async function confirm(page, name, error) {
  const dialog = page.getByRole('dialog');
  await button(dialog, name).click();
  if (error) await dialog.getByRole('alert').filter({ hasText: error }).waitFor();
  else await dialog.waitFor({ state: 'detached' });
}
