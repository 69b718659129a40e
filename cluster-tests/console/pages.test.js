// What holds for every page, and the pages that an operator opens during an incident.

import assert from "node:assert/strict";
import { after, afterEach, before, beforeEach, test } from "node:test";
import { contrasts } from "./contrast.js";
import { everyPage } from "./pages.js";
import { SHOW_MS, intercept, startBrowser, startServer } from "./support.js";

const MARKUP = "<img src=x onerror=alert(1)>";
const LONG = "w".repeat(60);
const QUEUE = `queues/000000000000/${LONG}.fifo`;

/** @type {Awaited<ReturnType<typeof startServer>>} */
let server;
/** @type {import("playwright-core").Browser} */
let browser;
/** @type {import("playwright-core").Page} */
let page;
/** @type {string[]} */
let errors;

before(async () => {
  [server, browser] = await Promise.all([startServer(), startBrowser()]);
  const queue = `${LONG}.fifo`;
  await server.run("CreateQueue", {
    QueueName: queue,
    Attributes: { FifoQueue: "true", VisibilityTimeout: "3600" },
  });
  const ids = { MessageGroupId: LONG, MessageDeduplicationId: "1" };
  await server.run("SendMessage", { QueueUrl: queue, MessageBody: MARKUP, ...ids });
  await server.run("ReceiveMessage", { QueueUrl: queue });
  await server.run("CreateTopic", { Name: LONG });
  const Attributes = { ScheduleExpression: "rate(1 day)", Target: LONG, Input: MARKUP };
  await server.run("CreateSchedule", { Name: LONG, Attributes });
});

beforeEach(async () => {
  page = await browser.newPage({ hasTouch: true, timezoneId: "Asia/Kathmandu" });
  page.setDefaultTimeout(SHOW_MS);
  errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on(
    "console",
    (line) => line.text().includes("Content Security Policy") && errors.push(line.text()),
  );
});

afterEach(async () => {
  await page.close();
  assert.deepEqual(errors, []);
});

after(async () => {
  await browser?.close();
  await server?.stop();
});

/** @param {string} address */
const open = (address) => page.goto(`${server.url}console/#/${address}`);

/** @param {string} name */
async function checkLegible(name) {
  assert.equal(await page.locator("main img").count(), 0, name);
  const backgrounds = new Set();
  for (const colorScheme of /** @type {const} */ (["dark", "light"])) {
    await page.emulateMedia({ colorScheme });
    backgrounds.add(await page.evaluate(() => getComputedStyle(document.body).backgroundColor));
    const texts = await page.evaluate(contrasts);
    assert.ok(texts.length > 10, name);
    const faint = texts.filter(({ contrast }) => contrast < 4.5);
    assert.deepEqual(faint, [], `${name}, ${colorScheme}`);
  }
  assert.equal(backgrounds.size, 2);
  await page.setViewportSize({ width: 360, height: 640 });
  for (const part of ["html", "main"]) {
    const overflow = await page
      .locator(part)
      .evaluate((node) => node.scrollWidth - node.clientWidth);
    assert.equal(overflow, 0, `${name} is ${overflow} pixels too wide`);
  }
  await page.setViewportSize({ width: 1280, height: 720 });
}

test("every page is legible in light and dark, and fits a phone", async () => {
  let pages = 0;
  for await (const { name } of everyPage(page, server.url)) {
    assert.deepEqual(
      await page.locator(".warning:visible, .trouble:visible").allTextContents(),
      [],
      name,
    );
    await checkLegible(name);
    pages += 1;
  }
  assert.equal(pages, 11);
  await open(QUEUE);
  for (const [name, text] of [
    ["Messages", MARKUP],
    ["Largest groups", LONG],
    ["Blocked groups", "1 blocked group"],
    ["Settings", "Visibility"],
  ]) {
    await page.getByRole("tab", { name }).click();
    await page.getByRole("tabpanel").getByText(text).first().waitFor();
    await checkLegible(name);
  }
});

test("a chart has axes, gaps and markers, and gives values to mouse, touch and keyboard", async () => {
  const start = Date.parse("2026-03-01T10:00:00+05:45");
  const depth = Array.from({ length: 360 }, (_, index) =>
    index >= 30 && index < 60 ? null : index < 240 ? 1500 : 2800,
  );
  const series = {
    depth,
    oldest_seconds: depth,
    sent: depth,
    deleted: depth,
    dead_lettered: depth.map(() => 1 / 300),
  };
  const events = [{ at_ms: start + 600_000, kind: "failover", node: "0123456789abcdef" }];
  await intercept(page, "**/api/series/**", (route) => {
    const step = route.request().url().includes("/day/") ? 300_000 : 10_000;
    return route.fulfill({ json: { start_ms: start, step_ms: step, series, events } });
  });
  await open(QUEUE);
  const chart = page.getByRole("slider", { name: "Depth" });
  const tip = () => chart.locator(".tip:visible p").allTextContents();
  await chart.getByText("10:30").waitFor();
  await chart.getByText("3K").waitFor();
  await page.getByRole("figure").getByText("0.0033").waitFor();
  assert.equal((await chart.locator(".line").getAttribute("d"))?.match(/M/g)?.length, 2);
  assert.equal(await chart.locator(".gap, .marker.failover").count(), 2);

  await chart.hover();
  assert.equal((await tip())[1], "All messages: 1,500");
  await page.getByRole("figure", { name: "Oldest message" }).getByText("25 min").waitFor();
  await page.mouse.move(0, 0);
  assert.deepEqual(await tip(), []);
  await chart.tap();
  assert.equal((await tip())[1], "All messages: 1,500");
  for (const [key, ...rows] of [
    ["End", "2026-03-01 10:59:50", "All messages: 2,800"],
    ["Home", "2026-03-01 10:00:00", "All messages: 1,500"],
    ["PageUp", "2026-03-01 10:05:00", "No data"],
    ["PageUp", "2026-03-01 10:10:00", "All messages: 1,500", "Failover to 01234567"],
  ]) {
    await chart.press(key);
    assert.deepEqual(await tip(), rows);
    assert.equal(await chart.getAttribute("aria-valuetext"), rows.join(", "));
  }

  await page.getByLabel("Activity period").selectOption("day");
  await chart.getByText("18:00").waitFor();
  await page.reload();
  await chart.getByText("18:00").waitFor();
});

test("a problem has its runbook, which stays open while the problem changes", async () => {
  const json = await (await fetch(`${server.url}console/api/cluster`)).json();
  json.cluster.troubles = [
    `router 1 reports key_missing (${MARKUP} is unreachable): restore the key`,
  ];
  await intercept(page, "**/api/cluster", (route) => route.fulfill({ json }));
  await open("cluster");
  await page.getByRole("listitem").filter({ hasText: MARKUP }).getByText("Runbook").press("Enter");
  await checkLegible("runbook");
  json.cluster.troubles = ["router 2 reports key_missing (acme): restore the key"];
  await page.getByText("router 2 reports").waitFor();
  assert.ok(await page.getByText("Do not restart nodes or routers").isVisible());
});

test("a single node shows its own samples, and no replication factor", async () => {
  await open("cluster");
  await page
    .getByRole("group", { name: "Connections" })
    .getByText(/^ of \d/)
    .waitFor();
  assert.match(await page.locator(".totals").innerText(), /a leader · no backup recorded/);
  await open(QUEUE);
  await page.getByRole("figure", { name: "Depth" }).locator('dd:text-is("1")').waitFor();
});
