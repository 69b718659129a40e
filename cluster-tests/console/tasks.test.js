// The daily tasks, each with the least role that may do it, and with lost responses and concurrent changes.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { beforeEach, test } from "node:test";
import { CLIPBOARD, MARKUP, page, server, temporaryFile, usePage, useServer } from "./fixture.js";
import { checkLegible } from "./pages.js";
import { intercept, runCopied, until } from "./support.js";

/** @typedef {import("playwright-core").Route} Route */

const [ACME, CONFIGURED, UNKNOWN] = ["111111111111", "222222222222", "333333333333"];

/** Handles the next request, other than a GET, whose URL has this end. @type {[string, (route: Route) => Promise<void>] | null} */
let fault;

const variables = {
  HIKYAKU_AUTH_SEALING_KEY_FILE: temporaryFile(randomBytes(64).toString("hex")),
  HIKYAKU_AUTH_ACCEPT_ANY_CREDENTIALS: "false",
  HIKYAKU_AUTH_KEYS: `${CONFIGURED}:CONFIGUREDKEY0000001:${randomBytes(20).toString("hex")}`,
};
useServer({ variables, prepare });
usePage({ ...CLIPBOARD, timezoneId: "Asia/Tokyo" });

async function prepare() {
  for (const plan of ["starter", "team", "scale"]) {
    await server.api("PUT", `plans/${plan}`, { limits: { stored_bytes: 2 ** 30 } });
  }
  await server.api("POST", "tenants", { name: "acme", id: ACME });
  const Attributes = { "Hikyaku.HistorySeconds": "3600" };
  for (const QueueName of ["orders", "failed"]) await run("CreateQueue", { QueueName, Attributes });
  await run("CreateTopic", { Name: "shared" });
  await run("Subscribe", { Topic: "shared", Endpoint: "orders" });
}

beforeEach(async () => {
  fault = null;
  await intercept(page, "**/{v1,api}/**", (route) => {
    const request = route.request();
    if (!fault || request.method() === "GET" || !request.url().endsWith(fault[0]))
      return route.fallback();
    const [, handle] = fault;
    fault = null;
    return handle(route);
  });
});

/** @type {(action: string, input: object) => Promise<any>} */
const run = (action, input) => server.run(action, input, ACME);
const button = (/** @type {string} */ name) => page.getByRole("button", { name, exact: true });
const see = (/** @type {string | RegExp} */ text) => page.getByText(text).first().waitFor();
const dialog = () => page.getByRole("dialog");
const submit = () => dialog().getByRole("button").last();
const go = (/** @type {string} */ address) => page.goto(`${server.url}console/#/${address}`);
const attributesOf = async (/** @type {string} */ QueueUrl) =>
  (await run("GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] })).Attributes;

/**
 * @param {string} role
 * @param {string} address
 */
async function open(role, address) {
  const name = `t${randomBytes(4).toString("hex")}`;
  const tenant = role === "tenant" ? ACME : undefined;
  const { secret } = await server.api("POST", "tokens", { name, role, tenant });
  // Any file of the origin gives access to its storage.
  await page.goto(`${server.url}console/style.css`);
  await page.evaluate((token) => sessionStorage.setItem("hikyaku.token", token), secret);
  await go(address);
}

/** @param {Record<string, string>} values by the start of their labels */
async function fill(values) {
  for (const [label, value] of Object.entries(values)) {
    const control = dialog().getByLabel(new RegExp(`^${label}`));
    if (await control.evaluate((node) => node.matches("select"))) await control.selectOption(value);
    else await control.fill(value);
  }
}

async function confirm() {
  await submit().press("Enter");
  await page.locator("dialog").waitFor({ state: "detached" });
}

/** @param {string | RegExp} reason */
async function fail(reason) {
  await submit().click();
  await dialog().getByRole("alert").getByText(reason).waitFor();
}

/** Submits the dialog; the request takes effect. @param {string} path */
async function loseResponse(path) {
  fault = [path, (route) => route.fetch().then(() => route.abort())];
  await fail("unreachable");
}

test("a tenant is created once, moved to a plan, suspended, resumed and deleted", async () => {
  await open("provisioning", "tenants");
  await button("Create tenant").dblclick();
  await fill({ Name: "acme" });
  await fail(ACME);
  await fill({ Name: "globex", Plan: "starter" });
  await see("stored bytes 1 GiB");
  await loseResponse("/tenants");
  await page.keyboard.press("Enter");
  await see("plan starter");

  await button("Change plan").click();
  await fill({ Plan: "team" });
  const { id } = await server.api("GET", "tenants/globex");
  const compete = () => server.api("PATCH", `tenants/${id}`, { plan: "scale" });
  fault = [id, (route) => compete().then(() => route.fallback())];
  await fail("A concurrent change");
  await fail("changed to: scale");
  await confirm();
  await see("plan team");

  for (const [action, state] of Object.entries({ Suspend: "suspended", Resume: "active" })) {
    await button(action).press("Enter");
    await confirm();
    assert.equal((await server.api("GET", `tenants/${id}`)).state, state);
  }
  await button("Delete").click();
  assert.ok(await submit().isDisabled());
  await fill({ "Type globex": "globex" });
  await loseResponse(id);
  await confirm();
  assert.match((await server.api("GET", `tenants/${id}`)).state, /^delet/);
  const erasure = page.getByRole("region", { name: "Erasure" });
  await erasure.getByText(`hikyaku tenant erase-labels ${id}`).waitFor();
  await erasure.getByText("Not erased: its id").waitFor();
});

test("a key is created once, its secret is shown once, and it is disabled and revoked", async () => {
  const keys = async () => (await server.api("GET", "tenants/acme/keys")).items;
  await open("tenant", "");
  await button("Create key").click();
  await fail("or select full access");
  await fill({ Description: MARKUP, Expires: "30", Send: "a*", Consume: "b", Publish: "c" });
  await loseResponse("/keys");
  // The secret is shown even if the dialog is closed before the response.
  fault = ["/keys", (route) => page.keyboard.press("Escape").then(() => route.fallback())];
  await submit().click();
  await button("Done").dispatchEvent("click", { detail: 2 });
  await page.getByRole("group", { name: "Secret access key" }).getByRole("button").click();
  await see("Copied.");
  await checkLegible(page, "secret");
  const secret = await page.evaluate(() => navigator.clipboard.readText());
  assert.match(secret, /^\S{40}$/);
  await confirm();
  await see("send to a*, consume from b, publish to c");
  const stored = await page.evaluate(() => JSON.stringify([sessionStorage, localStorage]));
  assert.ok(![stored, page.url(), await page.content()].join().includes(secret));
  const [key, ...others] = await keys();
  assert.deepEqual(others, []);
  assert.equal(Math.round((Date.parse(key.expires_at) - Date.parse(key.created_at)) / 864e5), 30);

  const states = { Disable: "disabled", Enable: "active", Revoke: undefined };
  for (const [action, state] of Object.entries(states)) {
    await button(`${action} ${key.id}`).press("Enter");
    await dialog().getByText(MARKUP).waitFor();
    await loseResponse(key.id);
    await confirm();
    assert.equal((await keys())[0]?.state, state);
  }
});

test("a topic is created, subscribed to with a tested filter, and deleted", async () => {
  const describe = () => run("DescribeTopic", { Name: "events.fifo" });
  await open("tenant", "topics");
  await button("Create topic").press("Enter");
  await page.keyboard.type("events.fifo");
  for (const key of ["Tab", "Space", "Enter"]) await page.keyboard.press(key);
  await button("Add subscription").click();
  await fill({ Endpoint: "odrers", "Dead-letter": "failed" });
  await fail(/^odrers: /);
  await fill({ Endpoint: "orders", "Filter policy": '{"total":[{"numeric":[">",9]}]}' });
  await button("Add attribute").click();
  await fill({ "Attribute name": "total", "Attribute type": "Number" });
  for (const [value, verdict] of Object.entries({
    9: "is filtered out",
    10: "passes the filter",
  })) {
    await fill({ "Attribute value": value });
    await see("Nothing is published");
    await page.keyboard.press("Enter");
    await see(verdict);
  }
  await loseResponse("/Subscribe");
  await runCopied(page, "dialog", { tenant: ACME });
  await confirm();
  const { Attributes, Published, Subscriptions } = await describe();
  assert.deepEqual(
    [Attributes.ContentBasedDeduplication, Published, Subscriptions.length],
    ["true", 0, 1],
  );

  await button("Edit filter: orders").click();
  const nested = '{"a":{"b":[1]}}';
  await fill({ "Filter policy": nested });
  await button("Test filter").click();
  await see("does not support nested");
  await fill({ "Filter scope": "MessageBody", "Sample body": '{"a":{"b":1}}' });
  await button("Test filter").click();
  await see("passes the filter");
  const concurrent = { FilterPolicy: `{"a":["${MARKUP}"]}`, RawMessageDelivery: "true" };
  await run("UpdateSubscription", { Arn: Subscriptions[0].Arn, Attributes: concurrent });
  await fail(MARKUP);
  await confirm();
  const saved = (await describe()).Subscriptions[0].Attributes;
  assert.deepEqual([saved.FilterPolicy, saved.RawMessageDelivery], [nested, "true"]);
  assert.match(saved.RedrivePolicy, /:failed"/);

  await button("Edit filter: orders").click();
  await fill({ "Filter policy": "" });
  await confirm();
  assert.equal((await describe()).Subscriptions[0].Attributes.FilterPolicy, undefined);

  await button("Unsubscribe: orders").click();
  await confirm();
  await see("has no subscriptions");
  await button("Add subscription").click();
  await fill({ Endpoint: "failed" });
  await runCopied(page, "dialog", { tenant: ACME });
  await confirm();
  await button("Unsubscribe: failed").waitFor();
  await button("Delete").click();
  await fill({ Type: "events.fifo" });
  await confirm();
  await assert.rejects(describe(), /does not exist/);
});

test("queues and topics are created only in a tenant that is stored or configured", async () => {
  await open("admin", `queues/${UNKNOWN}`);
  await button("Create queue").click();
  await fill({ Name: "stray" });
  await fail(`tenant "${UNKNOWN}" does not exist`);
  await page.keyboard.press("Escape");
  await go("topics");
  await button("Create topic").click();
  for (const Tenant of [UNKNOWN, "amce"]) {
    await fill({ Name: "stray", Tenant });
    await fail(`tenant "${Tenant}" does not exist`);
  }
  await fill({ Tenant: CONFIGURED });
  await confirm();
  await see(`${CONFIGURED}:stray`);
});

test("settings are edited in readable units, and keep concurrent changes", async () => {
  await run("CreateQueue", { QueueName: "jobs", tags: { "Hikyaku.MaxInFlight": "5" } });
  await open("tenant", `queues/${ACME}/jobs?tab=settings`);
  /** @type {[string, Record<string, string>, string, RegExp, string][]} */
  // prettier-ignore
  const edits = [
    ["Visibility timeout", { Visibility: "1.1", Unit: "hours" }, "VisibilityTimeout", /^3960$/, "66 minutes"],
    ["Maximum message size", { Maximum: "0.25" }, "MaximumMessageSize", /^262144$/, "256 KiB"],
    ["Size limit", { Size: "5", Unit: "GiB" }, "Hikyaku.MaxBytes", /^5368709120$/, "5 GiB"],
    ["Dead-letter queue", { Queue: "failed", Maximum: "3" }, "RedrivePolicy", /:failed".*:3}/, "failed, after 3 receives"],
    ["Retry backoff", { First: "1", Longest: "900" }, "Hikyaku.Backoff", /:1,.*:900}/, "1 second to 15 minutes"],
    ["Rate limit", { Deliveries: "9", Period: "1", Unit: "minutes" }, "Hikyaku.Rate", /^9\/60$/, "9 messages per minute"],
    ["Debouncing", { Quiet: "5", Longest: "60" }, "Hikyaku.DebounceSeconds", /^5:60$/, "5 seconds, at most 1 minute"],
    ["Message expiry", { Message: "DeadLetter" }, "Hikyaku.OnExpiry", /^DeadLetter$/, "move to the dead-letter queue"],
    ["Replay history", { Replay: "2", Unit: "days" }, "Hikyaku.HistorySeconds", /^172800$/, "2 days"],
  ];
  for (const [title, values, name, stored, shown] of edits) {
    await button(`Edit ${title}`).press("Enter");
    await fill(values);
    await confirm();
    await see(shown);
    assert.match((await attributesOf("jobs"))[name], stored);
    assert.equal(await page.locator(":focus").getAttribute("aria-label"), `Edit ${title}`);
  }
  assert.ok(await button("Edit In-flight limit").isHidden(), "a tag sets it");

  await button("Edit Large batches").click();
  await dialog().getByRole("button", { name: "Copy as command" }).click();
  await see("Enter a valid value");
  await fill({ Large: "50" });
  await runCopied(page, "dialog", { tenant: ACME });
  assert.equal((await attributesOf("jobs"))["Hikyaku.MaximumBatchSize"], "50");
  await confirm();

  await button("Edit Replay history").click();
  await dialog().getByLabel("Enabled").uncheck();
  await dialog().getByLabel("Permanently delete").and(page.locator(":invalid")).check();
  const Attributes = { "Hikyaku.HistorySeconds": "60", DelaySeconds: "7" };
  await run("SetQueueAttributes", { QueueUrl: "jobs", Attributes });
  await fail("changed to: 1 minute");
  await confirm();
  const saved = await attributesOf("jobs");
  assert.deepEqual([saved["Hikyaku.HistorySeconds"], saved.DelaySeconds], [undefined, "7"]);
});

test("a replay is started once, even if it completes before the retry", async () => {
  const latest = async () => (await run("DescribeReplay", { QueueUrl: "orders" })).Replay;
  await run("SendMessage", { QueueUrl: "orders", MessageBody: "again" });
  await open("tenant", `queues/${ACME}/orders`);
  await button("Replay").click();
  await fill({ From: "2190-01-01T09:00", Destination: "failed", Messages: "50" });
  await fail(/2190-01-01T00:00:00.* is in the future/);
  await fill({ From: "" });
  await loseResponse("/StartReplay");
  await until("the replay completes", async () => (await latest()).Status === "Completed");
  const first = await latest();
  await confirm();
  await see("completed, 1 message copied to failed");
  assert.deepEqual([(await latest()).Id, first.Rate], [first.Id, 50]);
});

test("a running replay is watched by a reader, and cancelled by its tenant", async () => {
  const Attributes = { "Hikyaku.HistorySeconds": "3600", "Hikyaku.MaximumBatchSize": "500" };
  await run("CreateQueue", { QueueName: "slow", Attributes });
  const Entries = Array.from({ length: 500 }, (_, id) => ({ Id: `${id}`, MessageBody: "again" }));
  await run("SendMessageBatch", { QueueUrl: "slow", Entries });
  await run("StartReplay", { QueueUrl: "slow", Rate: 1 });
  for (const role of ["read_only", "tenant"]) {
    await open(role, `queues/${ACME}/slow?tab=settings`);
    await page.getByRole("progressbar", { name: "Messages copied" }).waitFor();
    assert.equal(await button("Cancel replay").isVisible(), role === "tenant");
  }
  await button("Cancel replay").press("Enter");
  await button("Replay").waitFor();
  assert.equal((await run("DescribeReplay", { QueueUrl: "slow" })).Replay.Status, "Cancelled");
});

/** Each page, a text that shows it has loaded, and its buttons with their roles besides `admin`. @type {[string, string, Record<string, string>][]} */
// prettier-ignore
const OFFERS = [
  ["tenants", "acme", { "Create tenant": "provisioning" }],
  [`tenants/${ACME}`, "Access keys", { "Change plan": "provisioning", Suspend: "provisioning", Delete: "provisioning", "Create key": "provisioning tenant" }],
  ["topics", "shared", { "Create topic": "tenant" }],
  [`topics/${ACME}/shared`, "confirmed", { Delete: "tenant", "Add subscription": "tenant", "Unsubscribe: orders": "tenant", "Edit filter: orders": "tenant" }],
  [`queues/${ACME}/failed?tab=settings`, "History since", { Replay: "tenant", "Edit Priorities": "tenant" }],
];

for (const role of ["admin", "provisioning", "billing", "read_only", "tenant"]) {
  test(`the role ${role} is offered only its tasks`, async () => {
    const key = await server.api("POST", "tenants/acme/keys", {});
    await open(role, `tenants/${ACME}`);
    await page.locator(".plot[aria-valuetext]").first().waitFor();
    await see(role === "billing" ? "may not read" : key.id);
    const mayRevoke = !["billing", "read_only"].includes(role);
    assert.equal(await button(`Revoke ${key.id}`).isVisible(), mayRevoke);
    for (const [address, loaded, buttons] of role === "billing" ? OFFERS.slice(0, 2) : OFFERS) {
      await go(address);
      await see(loaded);
      for (const [name, roles] of Object.entries(buttons)) {
        assert.equal(await button(name).isVisible(), `admin ${roles}`.includes(role), name);
      }
    }
    if (role !== "read_only") return;
    await go(`topics/${ACME}/shared`);
    await button("Test filter: orders").click();
    await button("Test filter").click();
    await see("passes the filter");
  });
}
