// A server and a browser for the tests of the console. Both end with the tests.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { accessSync, constants } from "node:fs";
import { createServer } from "node:net";
import { delimiter, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { chromium } from "playwright-core";

/** How long a server may take to be ready, and the page to show something: a debug build on a busy machine. */
const START_MS = 60_000;
export const SHOW_MS = 60_000;

/** Without these Chromium calls its maker at each start. */
const QUIET = [
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-gpu",
  "--disable-quic",
  "--disable-sync",
  "--no-first-run",
];

/** Names of the browser, as distributions have them. */
const NAMES = ["chromium", "chromium-browser", "google-chrome-stable", "google-chrome"];

/** The browser of `CHROMIUM`, or the first one in the path. */
function findBrowser() {
  const folders = (process.env.PATH ?? "").split(delimiter);
  const candidates = folders.flatMap((folder) => NAMES.map((name) => join(folder, name)));
  const found = [process.env.CHROMIUM ?? "", ...candidates].find((path) => {
    try {
      accessSync(path, constants.X_OK);
      return path !== "";
    } catch {
      return false;
    }
  });
  assert.ok(found, "there is no Chromium in the path");
  return found;
}

export const startBrowser = () => chromium.launch({ executablePath: findBrowser(), args: QUIET });

/** @returns {Promise<number>} */
function freePort() {
  return new Promise((resolve, reject) => {
    const server = createServer().on("error", reject);
    server.listen(0, "127.0.0.1", () => {
      const address = server.address();
      assert.ok(address && typeof address === "object");
      server.close(() => resolve(address.port));
    });
  });
}

/**
 * A development server with an operators' port.
 *
 * @param {Record<string, string>} [variables] of its configuration
 */
export async function startServer(variables = {}) {
  const binary = process.env.HIKYAKU_BIN;
  assert.ok(binary, "HIKYAKU_BIN names the program");
  const [clients, operators] = [await freePort(), await freePort()];
  const child = spawn(binary, ["dev", "--ephemeral", "--listen", `127.0.0.1:${clients}`], {
    env: { PATH: process.env.PATH, HIKYAKU_ADMIN_LISTEN: `127.0.0.1:${operators}`, ...variables },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let log = "";
  child.stderr.on("data", (text) => (log = (log + text).slice(-10_000)));
  const deadline = Date.now() + START_MS;
  for (;;) {
    assert.ok(
      child.exitCode === null && Date.now() < deadline,
      `the server does not start:\n${log}`,
    );
    const answer = await fetch(`http://127.0.0.1:${clients}/readyz`).catch(() => null);
    if (answer?.ok) break;
    await sleep(50);
  }
  const url = `http://127.0.0.1:${operators}/`;
  return {
    url,
    endpoint: `http://127.0.0.1:${clients}/`,
    /**
     * Runs an action for the default tenant, as the page does.
     *
     * @param {string} action
     * @param {object} input
     * @returns {Promise<any>}
     */
    run: async (action, input) => {
      const response = await fetch(`${url}console/api/sqs/default/${action}`, {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify(input),
      });
      const answer = await response.json();
      assert.ok(response.ok, `${action}: ${answer.message}`);
      return answer;
    },
    stop: async () => {
      const ended = new Promise((resolve) => child.once("exit", resolve));
      child.kill("SIGTERM");
      await ended;
    },
  };
}

/**
 * Clicks "Copy as command" and runs the command in a shell.
 *
 * @param {import("playwright-core").Page} page
 * @param {string} selector the element that contains the button
 */
export async function runCopied(page, selector) {
  await page.locator(selector).getByRole("button", { name: "Copy as command" }).click();
  await page.getByText("Command copied.").last().waitFor();
  const line = await page.evaluate(() => navigator.clipboard.readText());
  assert.ok(line.includes(`--tenant 000000000000 --admin ${new URL(page.url()).host}`), line);
  assert.doesNotMatch(line, /[\t\u009b\u202e]/);
  const { PATH, HIKYAKU_BIN } = process.env;
  const script = `hikyaku() { "$HIKYAKU_BIN" -o json "$@"; }; ${line}`;
  const env = { PATH, HIKYAKU_BIN, HOME: "/nonexistent" };
  return JSON.parse(execFileSync("bash", ["--norc", "-c", script], { env, encoding: "utf8" }));
}
