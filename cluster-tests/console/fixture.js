// The server, browser and page of a test file. Each file runs in a process of its own.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, afterEach, before, beforeEach } from "node:test";
import { SHOW_MS, startBrowser, startServer } from "./support.js";

/** Must be shown as text. */
export const MARKUP = "<img src=x onerror=alert(1)>";
export const CLIPBOARD = { permissions: ["clipboard-read", "clipboard-write"] };

/** @type {Awaited<ReturnType<typeof startServer>>} */
export let server;
/** @type {import("playwright-core").Browser} */
export let browser;
/** @type {import("playwright-core").Page} */
export let page;
/**
 * What the page has reported. Any entry fails the test.
 *
 * @type {string[]}
 */
export let errors;

/**
 * Starts a server and a browser for all tests of the file.
 *
 * @param {object} [options]
 * @param {Record<string, string>} [options.variables] of the server's configuration
 * @param {string} [options.token] the admin token, if the variables set one
 * @param {() => Promise<void>} [options.prepare] runs before the first test
 */
export function useServer({ variables, token, prepare } = {}) {
  before(async () => {
    [server, browser] = await Promise.all([startServer(variables, token), startBrowser()]);
    await prepare?.();
  });
  after(async () => {
    await browser?.close();
    await server?.stop();
  });
}

/**
 * Gives each test a blank page in a context of its own.
 *
 * @param {import("playwright-core").BrowserContextOptions} [options]
 */
export function usePage(options) {
  beforeEach(async () => {
    const context = await browser.newContext(options);
    context.setDefaultTimeout(SHOW_MS);
    page = await context.newPage();
    errors = [];
    page.on("pageerror", (error) => errors.push(error.message));
  });
  afterEach(async () => {
    await page.context().close();
    assert.deepEqual(errors, []);
  });
}

/** @param {string} address */
export const open = (address) => page.goto(`${server.url}console/#/${address}`);

/**
 * Returns the path of a file that is removed when the process ends.
 *
 * @param {string} content
 */
export function temporaryFile(content) {
  const folder = mkdtempSync(join(tmpdir(), "hikyaku-console-"));
  process.on("exit", () => rmSync(folder, { recursive: true }));
  const path = join(folder, "file");
  writeFileSync(path, content);
  return path;
}
