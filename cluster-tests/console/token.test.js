// The console of a port with a token.

import assert from "node:assert/strict";
import { test } from "node:test";
import { page, server, temporaryFile, usePage, useServer } from "./fixture.js";

const TOKEN = "a-token-that-only-this-test-knows-0123456789";

useServer({ variables: { HIKYAKU_ADMIN_TOKEN_FILE: temporaryFile(TOKEN) } });
usePage();

test("the page asks for the token, and forgets it with the tab", async () => {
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
  const other = await page.context().newPage();
  await other.goto(server.url);
  await other.locator("input[type=password]").waitFor();
});
