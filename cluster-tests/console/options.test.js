// The options of a queue and of its messages, and its replay.

import assert from "node:assert/strict";
import { test } from "node:test";
import { open, page, server, usePage, useServer } from "./fixture.js";

useServer();
usePage();

test("a queue shows its options, its messages in backoff and its replay", async () => {
  const [QueueUrl, markup] = ["jobs.fifo", "<b>3</b>"];
  const Attributes = {
    FifoQueue: "true",
    ContentBasedDeduplication: "true",
    "Hikyaku.OnExpiry": "Drop",
    "Hikyaku.Backoff": '{"minSeconds":7200,"maxSeconds":7200}',
    "Hikyaku.HistorySeconds": "86400",
  };
  await server.run("CreateQueue", { QueueName: QueueUrl, Attributes });
  const MessageAttributes = {
    "Hikyaku.Priority": { DataType: "String", StringValue: markup },
    "Hikyaku.TtlSeconds": { DataType: "Number", StringValue: "86000" },
  };
  const message = { MessageGroupId: "g", MessageAttributes };
  for (let batch = 0; batch < 10; batch += 1) {
    const ids = Array.from({ length: 10 }, (_, entry) => `m${batch}-${entry}`);
    const Entries = ids.map((Id) => ({ Id, MessageBody: Id, ...message }));
    await server.run("SendMessageBatch", { QueueUrl, Entries });
  }
  await server.run("ReceiveMessage", { QueueUrl, VisibilityTimeout: 0 });
  await server.run("StartReplay", { QueueUrl, Rate: 1 });

  await open(`queues/000000000000/${QueueUrl}`);
  await page.getByText("are dropped; backoff of 2 h to 2 h; history of 1 d.").waitFor();
  const first = page.getByRole("row").filter({ hasText: "backoff, " });
  assert.match(await first.innerText(), /priority <b>3<\/b>, expires in 23 h/);

  await page.getByText(/History since .* running, \d+ of about \d+ messages/).waitFor();
  await page.getByRole("button", { name: "Cancel replay" }).click();
  await page.getByText(/cancelled, \d+ messages? copied to jobs.fifo/).waitFor();

  await page.getByRole("tab", { name: "Blocked groups" }).click();
  const groups = page.getByRole("grid", { name: "Blocked groups" });
  await groups.getByText(/^backoff, /).waitFor();
});

test("a queue shows how much of its limit it uses, on its page and in the list", async () => {
  const Attributes = { "Hikyaku.MaxMessages": "2" };
  await server.run("CreateQueue", { QueueName: "previews", Attributes });
  const send = () => server.run("SendMessage", { QueueUrl: "previews", MessageBody: "a.png" });
  await send();
  await open("queues/000000000000/previews");
  await page.getByText("Options: at most 2 messages.").waitFor();
  await page.locator(".figures").getByText("50 %").waitFor();
  await send();
  await page.getByRole("link", { name: "All queues" }).click();
  await page.getByRole("row").getByText("100 % full").waitFor();
});

test("a standard queue that deduplicates or debounces is sent a deduplication id", async () => {
  const options = { DeduplicationSeconds: "60", DebounceSeconds: "5:60" };
  for (const [name, value] of Object.entries(options)) {
    const Attributes = { [`Hikyaku.${name}`]: value };
    await server.run("CreateQueue", { QueueName: name, Attributes });
    await page.goto("about:blank");
    await open(`queues/000000000000/${name}`);
    await page.getByText(/^Options: /).waitFor();
    await page.getByRole("button", { name: "Send message" }).click();
    await page.getByLabel("Body").fill("hello");
    await page.getByLabel("Deduplication ID").fill("order-7");
    const sent = page.waitForRequest((request) => /MessageBody/.test(request.postData() ?? ""));
    await page.getByRole("button", { name: "Send", exact: true }).click();
    assert.match((await sent).postData() ?? "", /"MessageDeduplicationId":"order-7"/);
    await page.getByText(/^Message .* sent/).waitFor();
  }
});
