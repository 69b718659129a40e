// Queues in trouble, in the list and in the frame of every page.

import assert from "node:assert/strict";
import { test } from "node:test";
import { CLIPBOARD, MARKUP, page, server, temporaryFile, usePage, useServer } from "./fixture.js";
import { bannerErrors, checkLegible } from "./pages.js";
import { intercept, runCopied, until } from "./support.js";

const TOKEN = "a-token-that-only-this-test-knows-0123456789";
const [DEFAULT, ACME] = ["000000000000", "111111111111"];

const tokenFile = temporaryFile(TOKEN);
useServer({ variables: { HIKYAKU_ADMIN_TOKEN_FILE: tokenFile }, token: TOKEN, prepare });
usePage(CLIPBOARD);

/** The default tenant dead-letters every message of `orders`, and acme deletes 3 of 13 messages of `videos` late. */
async function prepare() {
  const RedrivePolicy = JSON.stringify({
    deadLetterTargetArn: `arn:aws:sqs:us-east-1:${DEFAULT}:failed`,
    maxReceiveCount: 1,
  });
  await server.run("CreateQueue", { QueueName: "failed" });
  for (const QueueName of ["orders", "risky"]) {
    const Attributes = { RedrivePolicy, VisibilityTimeout: "0" };
    await server.run("CreateQueue", { QueueName, Attributes });
  }
  await deadLetterOne();

  await server.api("POST", "tenants", { name: "acme", id: ACME });
  await server.run("CreateQueue", { QueueName: "videos" }, ACME);
  for (let message = 0; message < 13; message += 1) await processVideo(message < 3);
}

async function deadLetterOne() {
  await server.run("SendMessage", { QueueUrl: "orders", MessageBody: "poison" });
  for (const _ of [1, 2]) await server.run("ReceiveMessage", { QueueUrl: "orders" });
}

/** @param {boolean} isLate */
async function processVideo(isLate) {
  /** @type {(action: string, input: object) => Promise<any>} */
  const run = (action, input) => server.run(action, { QueueUrl: "videos", ...input }, ACME);
  await run("SendMessage", { MessageBody: "video" });
  const [{ ReceiptHandle }] = (await run("ReceiveMessage", { VisibilityTimeout: 5 })).Messages;
  if (isLate) {
    await until("the visibility timeout has ended", async () => {
      const { Attributes } = await run("GetQueueAttributes", { AttributeNames: ["All"] });
      return Attributes.ApproximateNumberOfMessages === "1";
    });
  }
  await run("DeleteMessage", { ReceiptHandle });
}

/**
 * @param {string} address
 * @param {string} token
 */
async function open(address, token = TOKEN) {
  await page.addInitScript((secret) => sessionStorage.setItem("hikyaku.token", secret), token);
  await page.goto(`${server.url}console/#/${address}`);
}

/** @param {string} queue */
const row = (queue) =>
  page.getByRole("row").filter({ has: page.getByRole("link", { name: queue, exact: true }) });

const names = async () =>
  (await page.locator(".grid-space .name a:visible").allInnerTexts()).sort();

/** @param {string} text */
const headerLink = (text) => page.getByRole("banner").getByRole("link", { name: text });

test("the list marks both accidents, and the header leads to their advice", async () => {
  await open("queues");
  await row("orders").getByText("100 % dead-lettered").waitFor();
  await row("failed").getByText("1 new dead letter", { exact: true }).waitFor();
  await row("videos")
    .getByText(/^\d+ % deleted late$/)
    .waitFor();
  await row("risky").getByText("no retries").waitFor();

  await headerLink("3 queues have problems").click();
  await row("videos")
    .getByText(/^Advice: \d+ % of messages take longer than the 5 s/)
    .waitFor();
  assert.deepEqual(await names(), ["failed", "orders", "videos"]);
  await checkLegible(page, "problems");
});

test("the header is not green on any page while a queue has a problem", async () => {
  await open("topics");
  await headerLink("3 queues have problems").waitFor();
  const dot = () =>
    page.locator("#state.good").evaluate((node) => getComputedStyle(node, "::before").background);
  const duringProblems = await dot();
  await page.route("**/v1/advice?*", (route) =>
    route.fulfill({ json: { items: [], next_cursor: null } }),
  );
  await page.locator("#problems").waitFor({ state: "hidden" });
  assert.notEqual(await dot(), duringProblems);
});

test("one tenant's list has the same filter, which the copied command keeps", async () => {
  await open(`queues/${DEFAULT}`);
  await page.getByRole("button", { name: /^Problems\s*2$/ }).click();
  assert.deepEqual(await names(), ["failed", "orders"]);
  /** @type {{ Name: string }[]} */
  const listed = await runCopied(page, ".tools", { tokenFile });
  assert.deepEqual(
    listed.map((queue) => queue.Name),
    ["failed", "orders"],
  );
});

test("a tenant's token counts only its own problems", async () => {
  const token = await server.api("POST", "tokens", { name: "own", role: "tenant", tenant: ACME });
  await open("queues", token.secret);
  await headerLink("1 queue has a problem").click();
  await row("videos").getByText("Advice:").waitFor();
  assert.deepEqual(await names(), ["videos"]);
});

test("the dead-letter queue is growing, and its empty source is not", async () => {
  await open("queues?show=growing");
  await until("only the dead-letter queue is growing", async () => {
    await deadLetterOne();
    return String(await names()) === "failed";
  });
});

test("advice after an empty page is found, and stays text", async () => {
  const advice = [{ code: "Later", summary: MARKUP, text: MARKUP, is_problem: true }];
  await intercept(page, "**/v1/advice?*", (route) => {
    const json = route.request().url().includes("cursor=")
      ? { items: [{ tenant: DEFAULT, name: "risky", advice }], next_cursor: null }
      : { items: [], next_cursor: `${DEFAULT}-orders` };
    return route.fulfill({ json });
  });
  await open("queues?show=problems");
  await row("risky").getByText(`Advice: ${MARKUP}.`).waitFor();
  await headerLink("1 queue has a problem").waitFor();
  await checkLegible(page, "markup");
});

test("without advice the list works, and does not claim that all is well", async () => {
  const json = { code: "NotFound", message: "unknown path" };
  await intercept(page, "**/v1/advice?*", (route) => route.fulfill({ status: 404, json }));
  await open("queues");
  await row("orders").waitFor();
  await page.getByText("The queues could not be checked for problems").waitFor();
  await headerLink("Queue problems unknown").waitFor();
  assert.deepEqual(await bannerErrors(page), []);
});
