// The console of a port with a token.

import assert from "node:assert/strict";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { SHOW_MS, startBrowser, startServer } from "./support.js";

const TOKEN = "a-token-that-only-this-test-knows-0123456789";

test("the page asks for the token, and forgets it with the tab", async () => {
  const folder = await mkdtemp(join(tmpdir(), "hikyaku-console-"));
  await writeFile(join(folder, "token"), TOKEN);
  const server = await startServer({ HIKYAKU_ADMIN_TOKEN_FILE: join(folder, "token") });
  const browser = await startBrowser();
  try {
    const context = await browser.newContext();
    context.setDefaultTimeout(SHOW_MS);
    const page = await context.newPage();
    await page.goto(server.url);
    const enter = async (/** @type {string} */ token) => {
      await page.locator("input[type=password]").fill(token);
      await page.getByRole("button", { name: "Continue" }).click();
    };
    await enter(`${TOKEN}-not`);
    await page.getByText("Invalid token.").waitFor();
    await enter(TOKEN);
    await page.getByText("There are no queues yet.").waitFor();
    await page.reload();
    await page.getByText("There are no queues yet.").waitFor();
    assert.equal(await page.getByRole("dialog").count(), 0);
    const other = await context.newPage();
    await other.goto(server.url);
    await other.locator("input[type=password]").waitFor();
  } finally {
    await browser.close();
    await server.stop();
    await rm(folder, { recursive: true });
  }
});
