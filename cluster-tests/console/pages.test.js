// What holds for every page, and the pages that an operator opens during an incident.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { MARKUP, errors, open, page, server, usePage, useServer } from "./fixture.js";
import { bannerErrors, checkLegible, everyPage } from "./pages.js";
import { intercept } from "./support.js";

const LONG = "w".repeat(60);
const QUEUE = `queues/000000000000/${LONG}.fifo`;

useServer({ prepare });
usePage({ hasTouch: true, timezoneId: "Asia/Kathmandu" });

async function prepare() {
  const queue = `${LONG}.fifo`;
  await server.run("CreateQueue", {
    QueueName: queue,
    Attributes: { FifoQueue: "true", VisibilityTimeout: "3600", "Hikyaku.HistorySeconds": "3600" },
    tags: { owner: MARKUP },
  });
  const ids = { MessageGroupId: LONG, MessageDeduplicationId: "1" };
  await server.run("SendMessage", { QueueUrl: queue, MessageBody: MARKUP, ...ids });
  await server.run("ReceiveMessage", { QueueUrl: queue });
  await server.run("CreateTopic", { Name: LONG });
  await server.run("Subscribe", { Topic: LONG, Endpoint: LONG });
  await server.api("PUT", `plans/${LONG}`, { limits: {} });
  await server.api("POST", "tenants", { name: LONG, plan: LONG });
  const Attributes = { ScheduleExpression: "rate(1 day)", Target: LONG, Input: MARKUP };
  await server.run("CreateSchedule", { Name: LONG, Attributes });
}

beforeEach(() => {
  page.on(
    "console",
    (line) => line.text().includes("Content Security Policy") && errors.push(line.text()),
  );
});

test("every page is legible in light and dark, and fits a phone", async () => {
  let pages = 0;
  for await (const { name } of everyPage(page, server.url)) {
    assert.deepEqual(
      [
        ...(await page.locator(".warning:visible").allTextContents()),
        ...(await bannerErrors(page)),
      ],
      [],
      name,
    );
    await checkLegible(page, name);
    pages += 1;
  }
  assert.equal(pages, 12);
  await open(QUEUE);
  for (const [name, text] of [
    ["Messages", MARKUP],
    ["Largest groups", LONG],
    ["Blocked groups", "1 blocked group"],
    ["Settings", "Visibility"],
  ]) {
    await page.getByRole("tab", { name }).click();
    await page.getByRole("tabpanel").getByText(text).first().waitFor();
    await checkLegible(page, name);
  }
});

test("every dialog opens and closes by keyboard, is legible and fits a phone", async () => {
  for (const [address, ...buttons] of [
    ["tenants", "Create tenant"],
    [`tenants/${LONG}`, "Change plan", "Suspend", "Delete", "Create key"],
    ["topics", "Create topic"],
    [`topics/000000000000/${LONG}`, "Add subscription", "Edit filter", "Unsubscribe", "Delete"],
    [`${QUEUE}?tab=settings`, "Replay", "Edit Rate limit per group", "Edit Access policy"],
  ]) {
    await open(address);
    for (const name of buttons) {
      const button = page.getByRole("button", { name: new RegExp(`^${name}`) });
      await button.press("Enter");
      await page.locator("dialog :focus").waitFor();
      await checkLegible(page, name);
      await page.keyboard.press("Escape");
      await button.and(page.locator(":focus")).waitFor();
    }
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
    redelivered: depth,
    late_deletes: depth,
    expired: depth,
    processing_p50_seconds: depth,
    processing_p99_seconds: depth,
  };
  const events = [{ at_ms: start + 600_000, kind: "failover", node: "0123456789abcdef" }];
  await intercept(page, "**/api/series/**", (route) => {
    const step = route.request().url().includes("/day/") ? 300_000 : 10_000;
    return route.fulfill({ json: { start_ms: start, step_ms: step, series, events } });
  });
  await page.setViewportSize({ width: 1_280, height: 900 });
  await open(QUEUE);
  const chart = page.getByRole("slider", { name: "Depth" });
  const tip = () => chart.locator(".tip:visible p").allTextContents();
  await chart.getByText("10:30").waitFor();
  for (const plot of await page.getByRole("slider").all()) {
    const width = await plot.evaluate((node) => node.clientWidth);
    assert.ok(width > 350, `a chart is ${width} pixels wide`);
  }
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

  await page.getByLabel("Activity period").selectOption({ label: "Last 10 minutes" });
  await chart.getByText("10:52").waitFor();
  assert.equal(await chart.locator(".gap, .marker").count(), 0);
  await chart.press("Home");
  assert.equal((await tip())[0], "2026-03-01 10:50:00");
  await chart.press("End");
  assert.deepEqual(await tip(), ["2026-03-01 10:59:50", "All messages: 2,800"]);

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
  await checkLegible(page, "runbook");
  json.cluster.troubles = ["router 2 reports key_missing (acme): restore the key"];
  await page.getByText("router 2 reports").waitFor();
  assert.ok(await page.getByText("Do not restart nodes or routers").isVisible());
});

test("a lost node and a silent router show their last values, and their names as text", async () => {
  const json = await (await fetch(`${server.url}console/api/cluster`)).json();
  Object.assign(json.nodes[0], { answers: false, zone: MARKUP, address: `${LONG}:9325` });
  await intercept(page, "**/api/cluster", (route) => route.fulfill({ json }));
  await intercept(page, "**/api/processes", async (route) => {
    const { processes: reports } = await (await fetch(route.request().url())).json();
    const processes = reports.flatMap((/** @type {object} */ report) => [
      { ...report, age_ms: 120_000, descriptors: 90, descriptors_max: 100 },
      { ...report, age_ms: 60_000, node: "0123456789abcdef", router: true, host: MARKUP },
    ]);
    return route.fulfill({ json: { processes } });
  });
  await open("cluster");
  await page.getByRole("heading", { name: MARKUP }).waitFor();
  const [node, router] = await page.getByRole("article").allInnerTexts();
  assert.match(node, /unreachable.*zone <img.*values from 2 min ago.*Descriptors\s*90%/s);
  assert.match(router, /not reporting.*values from 1 min ago/s);
  await checkLegible(page, "cluster");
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
