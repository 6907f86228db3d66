// The steps of the walk in `../console.mjs` that test tools and rules.

export function administrationSteps(walk) {
  const { page, checkPage, goTo } = walk;

  return {
    async 'see tools and rules'() {
      await goTo('Tools');
      await page.getByText('Built-in tools').click();
      await page.getByRole('link', { name: /^echo/ }).click();
      await page.getByRole('heading', { name: 'Inputs' }).waitFor();
      await checkPage('skills');
      await goTo('Rules');
      await page.getByText('Active', { exact: true }).waitFor();
      await checkPage('policies');
      await page.getByRole('link', { name: 'advanced policy' }).click();
      await page.getByText('@id').first().waitFor();
      await page.getByRole('link', { name: 'Simulate changes…' }).click();
      await page.getByRole('button', { name: 'Run simulation' }).click();
      await page.getByText('Evaluated', { exact: true }).waitFor();
      await checkPage('policies-what-if');
    },
  };
}
