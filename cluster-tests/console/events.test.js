// The pages that show why a schedule did not fire, or an event did not arrive.

import assert from "node:assert/strict";
import { test } from "node:test";
import { contrasts } from "./contrast.js";
import { CLIPBOARD, MARKUP, open, page, server, usePage, useServer } from "./fixture.js";
import { runCopied } from "./support.js";

useServer();
usePage(CLIPBOARD);

/**
 * @param {string} name of the table
 * @param {string | RegExp} hasText
 */
const row = (name, hasText) =>
  page.getByRole("table", { name, exact: true }).getByRole("row").filter({ hasText });

async function checkLegible() {
  assert.equal(await page.locator("main img").count(), 0);
  const faint = (await page.evaluate(contrasts)).filter(({ contrast }) => contrast < 4.5);
  assert.deepEqual(faint, []);
  await page.setViewportSize({ width: 360, height: 640 });
  for (const part of ["html", "main"])
    assert.ok(
      await page.locator(part).evaluate((node) => node.scrollWidth <= node.clientWidth),
      part,
    );
}

test("a schedule shows its ticks and why they did not arrive, and can be disabled", async () => {
  const Attributes = { ScheduleExpression: "rate(1 day)", Target: "absent", Input: MARKUP };
  await server.run("CreateSchedule", { Name: "reports/daily", Attributes });
  await open("schedules");
  await page.getByRole("searchbox").fill("other/ ?");
  await page.getByText("No schedules match.").waitFor();
  await page.getByRole("searchbox").fill("reports/d");
  await page.getByRole("link", { name: "reports/daily" }).click();
  await row("Deliveries", /^absent0100.*does not exist/).waitFor();
  await page.getByText(MARKUP).waitFor();
  await page.getByRole("button", { name: "Disable" }).click();
  await page.getByRole("dialog").getByRole("button", { name: "Disable" }).click();
  await page.getByText("Status: disabled").waitFor();
  await runCopied(page, ".view-head");
  await checkLegible();
});

test("an event is tested without being sent, and a sent one is accounted for", async () => {
  await server.run("CreateQueue", { QueueName: "billing" });
  const Attributes = { EventPattern: JSON.stringify({ source: ["shop", MARKUP] }) };
  const Targets = { billing: { InputPath: "$.source" }, missing: {} };
  await server.run("PutRule", { Bus: "default", Name: "paid", Attributes, Targets });
  await open("buses");
  await page.getByRole("link", { name: "default", exact: true }).click();
  await page.getByLabel("Source").fill(MARKUP);
  await page.getByLabel("Detail type").fill("paid");
  await page.getByRole("button", { name: "Test" }).click();
  await row("Matching rules", `billing"${MARKUP}"`).waitFor();
  await row("Matching rules", /missing.*does not exist/).waitFor();

  await page.getByRole("button", { name: "Send event" }).click();
  await runCopied(page, "dialog[open]");
  await page.getByRole("button", { name: "Send", exact: true }).click();
  await row("Rules", /enabled2billing2000$/).waitFor();
  await row("Rules", /^missing0200.*does not exist/).waitFor();
  await checkLegible();
});
