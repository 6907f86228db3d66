// Starts Chromium, and provides the checks that every page must pass.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { chromium } from 'playwright-core';

export const PHONE = { width: 390, height: 844 };
export const DESK = { width: 1440, height: 900 };

const COLOR_RULES = ['color-contrast', 'link-in-text-block'];

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

/** Sends a GET request with the session of a browser context. */
export async function getInSession(context, url) {
  const { origins } = await context.storageState();
  const key = origins.flatMap((it) => it.localStorage).find(({ name }) => name === 'cookie-key');
  return context.request.get(url, { headers: { 'X-Control-Plane-Cookie-Key': key.value } });
}

/** `options.out` receives screenshots, if set. `options.dist` is a local build that replaces the server's. */
export async function launch(base, options) {
  const browser = await chromium.launch({
    executablePath: execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim(),
    chromiumSandbox: process.getuid?.() !== 0,
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--disable-background-networking',
      '--disable-component-update',
    ],
  });

  async function newContext(settings) {
    const context = await browser.newContext(settings);
    if (options.dist) await serveBuild(context, base, options.dist);
    return context;
  }

  const browserErrors = [];
  function watchErrors(page) {
    for (const kind of ['console', 'pageerror']) {
      page.on(kind, (message) => {
        const text = kind === 'console' ? message.text() : message.message;
        // Browsers log every error response, and some of those are expected.
        if (kind === 'console' && (message.type() !== 'error' || text.startsWith('Failed to load resource')))
          return;
        browserErrors.push(text);
      });
    }
  }

  /** Runs accessibility checks and takes screenshots in both themes, at desktop and phone sizes. */
  async function checkPage(name, page) {
    const viewport = page.viewportSize();
    if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(axe);
    for (const colorScheme of ['light', 'dark']) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
      for (const [device, size] of Object.entries({ desk: DESK, phone: PHONE })) {
        await page.setViewportSize(size);
        // Responses to the new size and theme are rendered by the second frame.
        await page.evaluate(
          () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
        );
        const isWide = await page.evaluate(
          () => document.documentElement.scrollWidth > document.documentElement.clientWidth,
        );
        assert(!isWide, `${name} overflows the ${device} viewport`);
        if (options.out)
          await page.screenshot({ path: `${options.out}/${name}-${colorScheme}-${device}.png` });
        // The themes differ only in color, and the colors are the same on phones.
        if (colorScheme === 'dark' && device === 'phone') continue;
        const rules = colorScheme === 'dark' ? { runOnly: COLOR_RULES } : {};
        // Describing the elements that pass takes longer than checking them.
        const settings = { ...rules, resultTypes: ['violations'] };
        const violations = await page.evaluate(async (it) => (await window.axe.run(it)).violations, settings);
        const serious = violations.filter(({ impact }) => impact === 'serious' || impact === 'critical');
        const details = serious.map(
          ({ id, nodes }) => `${id}: ${nodes.map(({ html }) => html).join('\n  ')}`,
        );
        assert.equal(serious.length, 0, `${name}, ${colorScheme}, ${device}\n${details.join('\n')}`);
      }
    }
    await page.emulateMedia({ colorScheme: 'light', reducedMotion: 'reduce' });
    await page.setViewportSize(viewport);
  }

  return { browser, newContext, watchErrors, browserErrors, checkPage };
}

async function serveBuild(context, base, dist) {
  const policy = (await fetch(base)).headers.get('Content-Security-Policy');
  await context.route(
    (url) =>
      url.origin === base &&
      !/^\/(v1|session|oauth\/clients|oauth\/consent|connections|connection-previews)(\/|$)/.test(
        url.pathname,
      ),
    (route) => {
      const { pathname } = new URL(route.request().url());
      const path = dist + (pathname.startsWith('/assets/') ? pathname : '/index.html');
      // A redirect is not intercepted, so it loads the server's page, which requests the server's files.
      if (!existsSync(path)) return route.continue();
      return route.fulfill({ path, headers: { 'Content-Security-Policy': policy } });
    },
  );
}
