// Runs a user story against its own control plane. `controlplane` and `chromium` must be on PATH.
//
//   node e2e/stories/NAME.mjs [--out DIR] [--dist DIR]

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { DESK, launch } from './browser.mjs';

const { values: options } = parseArgs({
  options: { dist: { type: 'string' }, out: { type: 'string' } },
});

/**
 * `configure` returns further arguments for `controlplane up`. `setUp` may use the CLI, and its result is passed to
 * `play`, which may not.
 */
export async function story({ configure = () => [], setUp = () => ({}), play }) {
  const directory = mkdtempSync(join(tmpdir(), 'console-story-'));
  const settings = { cwd: directory, env: { ...process.env, XDG_CONFIG_HOME: directory } };
  const cleanups = [() => rmSync(directory, { recursive: true, force: true })];
  const defer = (cleanup) => cleanups.unshift(cleanup);

  /** Starts a process, and returns its output once that matches `ready`. */
  function start(command, args, ready) {
    const child = spawn(command, args, settings);
    const exited = once(child, 'exit');
    defer(() => child.kill() && exited);
    let output = '';
    return new Promise((resolve, reject) => {
      for (const stream of [child.stdout, child.stderr]) {
        stream.on('data', (chunk) => {
          output += chunk;
          if (ready.test(output)) resolve(output);
        });
      }
      exited.then(() => reject(new Error(`${command} exited:\n${output}`)), reject);
    });
  }

  const pages = [];
  try {
    const args = await configure({ directory, defer });
    const output = await start('controlplane', ['up', '--listen', '127.0.0.1:0', ...args], /Ctrl-C/);
    const base = new URL(/http\S+\/sign-in/.exec(output)[0]).origin;
    const { identities } = JSON.parse(readFileSync(join(directory, '.control-plane/context.json'), 'utf8'));
    const tokens = Object.fromEntries(Object.entries(identities).map(([name, { token }]) => [name, token]));
    const call = async (token, operation, input = {}, headers = {}) => {
      const response = await fetch(`${base}/v1/${operation}`, {
        method: 'POST',
        headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json', ...headers },
        body: JSON.stringify(input),
      });
      const text = await response.text();
      assert(response.ok, `${operation}: ${text}`);
      return JSON.parse(text);
    };
    const cli = (...words) => execFileSync('controlplane', words, { ...settings, encoding: 'utf8' });
    const plane = { base, directory, tokens, call, defer };
    const prepared = await setUp({ ...plane, cli, start });

    const { browser, newContext, watchErrors, browserErrors, checkPage } = await launch(base, options);
    defer(() => browser.close());
    /** Opens a page in a new browser context, signed in with `token` if there is one. */
    const open = async (token, path, contextSettings = {}) => {
      const context = await newContext({ viewport: DESK, ...contextSettings });
      if (token) await context.addCookies([{ name: 'control-plane', value: token, url: base }]);
      const page = await context.newPage();
      page.setDefaultTimeout(60_000);
      watchErrors(page);
      pages.push(page);
      await page.goto(base + path);
      return page;
    };
    await play({ ...plane, ...prepared, open, checkPage });
    assert.deepEqual(browserErrors, [], 'the browser logged errors');
  } catch (error) {
    console.error(error);
    process.exitCode = 1;
    for (const [index, page] of pages.filter((one) => !one.isClosed()).entries()) {
      await page.screenshot({ path: `${options.out ?? 'pictures'}/failure-${index}.png`, fullPage: true });
    }
  } finally {
    for (const cleanup of cleanups) await cleanup();
  }
}
