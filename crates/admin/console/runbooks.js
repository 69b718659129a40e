// The cluster's problems, each with its runbook: a short form of the manual's section that needs no other host.

import { element, setChildren, setText, withCode } from "./dom.js";
import { counted } from "./format.js";

/** Further problems with the same runbook are shown only when it is open. */
const PROBLEMS_SHOWN = 3;

/**
 * @typedef {object} Runbook
 * @property {string[]} signs condition kinds, or phrases of `status/problems.rs`
 * @property {string} manual
 * @property {string[]} steps
 */

/** @type {Runbook[]} */
const RUNBOOKS = [
  {
    signs: ["quorum is lost", "did not respond", "has no leader", "queue_creation_blocked"],
    manual: "recovery.md#lost-nodes",
    steps: [
      "Start or reconnect the nodes that `hikyaku node list` shows as unreachable, and finish any upgrade. Service resumes with a majority.",
      "Only if a majority of the volumes is permanently lost, preview a recovery: `hikyaku cluster recover --lost ID --dry-run`.",
      "Repeat it without `--dry-run`. Messages that were only on the lost nodes are gone, and their volumes must never run again.",
    ],
  },
  {
    signs: ["too few intact replicas"],
    manual: "recovery.md#corrupted-logs",
    steps: [
      "Start all nodes. A group resumes by itself if at least half of its replicas are intact.",
      "Otherwise preview a recovery: `hikyaku cluster recover --dry-run`.",
      "Repeat it without `--dry-run`. Writes that all replicas have lost are gone.",
    ],
  },
  {
    signs: ["is unreachable"],
    manual: "recovery.md#lost-nodes",
    steps: [
      "Postpone upgrades and restarts of the other nodes.",
      "Find the cause in the node's log (`kubectl logs POD --previous` or `journalctl -u hikyaku`), and start it. It catches up automatically.",
      "If its volume is lost and all other nodes are healthy, start a node with an empty volume.",
      "Once `hikyaku node list` shows that replacement, run `hikyaku node decommission ID --wait` with the old ID.",
    ],
  },
  {
    signs: ["disk_stalled"],
    manual: "recovery.md#hung-disk",
    steps: [
      "Postpone upgrades and restarts of the other nodes.",
      "Check the volume at its provider, and the node's kernel log. The node recovers without a restart when its disk responds.",
      "If the disk does not return, replace the node.",
    ],
  },
  {
    signs: ["accepts no new messages"],
    manual: "recovery.md#full-disk",
    steps: [
      "Keep consumers running: receives and deletes still work.",
      "Expand the volume, or drain the largest queues. The Tenants page shows who stores the most.",
      "Sends are accepted again within a minute after space is freed.",
    ],
  },
  {
    signs: ["entries behind", "snapshot_failing", "join_stalled"],
    manual: "architecture.md#replica-catch-up",
    steps: [
      "Watch the node's lag below. If it decreases, wait.",
      "Otherwise check its free disk space, flush latency and version, and search the leader's log for `cannot send a snapshot`.",
    ],
  },
  {
    signs: ["the restore of backup"],
    manual: "backup.md",
    steps: [
      "If `hikyaku backup restore` is still running, wait for it.",
      "Otherwise repeat its command with `--backup ID` to resume, or give up with `hikyaku backup abandon`.",
    ],
  },
  {
    signs: ["peer_unreachable", "inbound_unreachable", "catalogue_stale"],
    manual: "architecture.md#partial-network-partitions",
    steps: [
      "Check that each node's `cluster.advertise` resolves to it from the other nodes and routers.",
      "Check that firewalls and network policies open the peer port in both directions.",
      "Compare the versions below, and finish any upgrade.",
    ],
  },
  {
    signs: ["stale_volume"],
    manual: "recovery.md#volumes-from-older-images",
    steps: [
      "The volume is an older image, or its log is corrupted. Start all other nodes.",
      "Wait until its replicas are rebuilt before you stop any node.",
    ],
  },
  {
    signs: ["diverged_replica"],
    manual: "recovery.md#diverged-replicas",
    steps: [
      "Stop the node and move its volume aside. Keep it: it may hold the only copy of some messages.",
      "Start the node with an empty volume, and decommission its former ID.",
      "Start the old volume as a separate cluster (`hikyaku volume new-cluster`, then `hikyaku cluster recover` there), and resend its messages.",
    ],
  },
  {
    signs: ["orphaned_messages"],
    manual: "recovery.md#metadata-rollback",
    steps: [
      "Open the queues of the tenant `lost-and-found`. The tag `origin` or the messages identify the owner.",
      "Within 14 days, create a key for that tenant, receive the messages and send them to the owner's queue.",
      "Delete the emptied queues.",
    ],
  },
  {
    signs: ["memory_exhausted"],
    manual: "configuration.md#memory",
    steps: [
      "Sends are throttled. Find the deepest queues on the Queues page, and restore or add their consumers.",
      "If the backlog is expected, raise the memory limit and `limits.memory_bytes`, one node at a time.",
    ],
  },
  {
    signs: ["key_missing", "key_service_unreachable"],
    manual: "alerts.md#hikyakukeyunavailable",
    steps: [
      "Do not restart nodes or routers: they would lose their cached keys.",
      "Check that Vault or OpenBao is reachable and unsealed, and that the token has not expired.",
      "If a key is missing, restore the Transit key, or put the earlier sealing key back as the second line of its file.",
    ],
  },
  {
    signs: ["certificate_mismatch"],
    manual: "three-machines.md#tls-between-nodes",
    steps: [
      "Check that both certificates are unexpired and have the cluster name, and on a node its host name.",
      "Add the CAs of both to `cluster.tls.ca_file` everywhere. The files are reloaded without a restart.",
    ],
  },
  {
    signs: ["issuer_unreachable"],
    manual: "alerts.md#hikyakuissuerunreachable",
    steps: [
      "Read the error in `hikyaku issuer show NAME`. Existing sessions continue.",
      "Restore the connection, or correct the issuer with `hikyaku issuer update`. The leader retries every 30 seconds.",
    ],
  },
  {
    signs: ["message_unreadable"],
    manual: "recovery.md#unreadable-messages",
    steps: [
      "Start any nodes that are down, because one may have an intact copy.",
      "Otherwise run `hikyaku message delete QUEUE ID --tenant TENANT` with the named id. The message's FIFO group then continues.",
    ],
  },
  {
    signs: ["replica_failed"],
    manual: "recovery.md#failed-replicas",
    steps: [
      "Start any nodes that are down. If the group has a leader, the replica is rebuilt.",
      "If an entry panics, report the log line `panicked` as a bug. A corrected release loses nothing.",
      "To continue without that entry or the corrupted data, copy the volumes, and begin with `hikyaku cluster recover --dry-run`.",
    ],
  },
  {
    signs: ["issuer_keys_unknown"],
    manual: "web-identity.md#issuers-keys",
    steps: [
      "Find the key id in the log line `web identity token rejected`, and compare it with `hikyaku issuer show NAME`.",
      "Correct the source of the keys with `hikyaku issuer update`. The condition ends with the first valid token.",
    ],
  },
  {
    signs: ["task_restarted"],
    manual: "monitoring.md#conditions",
    steps: [
      "Find the cause among the errors in the log, and report any line `panicked` as a bug. The condition lasts ten minutes.",
      "If it keeps recurring, restart the process.",
    ],
  },
  {
    signs: ["controller_blocked"],
    manual: "kubernetes.md#the-controller",
    steps: [
      "Read the full reason in `kubectl events --for statefulset/RELEASE`.",
      "Remove its cause. The controller keeps trying, and clears the condition when it succeeds.",
    ],
  },
  {
    signs: ["time_uncertain"],
    manual: "formats.md#time",
    steps: [
      "Compare the clocks of the nodes with a reliable one, and start any nodes that are down.",
      "Correct wrong clocks before the cluster accepts them. If the clocks are right, as after a long outage, run `hikyaku cluster accept-time`.",
    ],
  },
  {
    signs: ["encryption_pending"],
    manual: "encryption.md#enable-it",
    steps: ["Start the named nodes with this release, or replace them."],
  },
  {
    signs: ["policy_mistake"],
    manual: "access.md#policy-validation",
    steps: [
      "A policy file of `auth.users` has a name that matches nothing. Correct it on every node and router.",
      "Send SIGHUP to each to reload the file.",
    ],
  },
];

/** @type {Runbook} */
const GENERAL = {
  signs: [],
  manual: "troubleshooting.md",
  steps: [
    "Run `hikyaku doctor`, and read the warnings in the nodes' logs.",
    "`hikyaku partition list` shows where replicas are missing or still joining.",
  ],
};

/** @param {string} problem */
function runbookOf(problem) {
  // The detail of a condition may contain any phrase.
  const subject = /\breports (\w+) \(/.exec(problem)?.[1] ?? problem;
  return RUNBOOKS.find(({ signs }) => signs.some((sign) => subject.includes(sign))) ?? GENERAL;
}

/** @param {Runbook} runbook */
function problemGroup(runbook) {
  const [first, rest, summary] = [element("div"), element("div"), element("summary")];
  const steps = element(
    "ol",
    {},
    ...runbook.steps.map((step) => element("li", {}, ...withCode(step))),
  );
  const manual = element("small", {}, `In the manual: docs/${runbook.manual}`);
  const item = element(
    "li",
    { hidden: true },
    first,
    element("details", {}, summary, steps, manual, rest),
  );
  /** @param {string[]} problems */
  const show = (problems) => {
    const own = problems.filter((problem) => runbookOf(problem) === runbook);
    const texts = own.map((problem) => element("p", {}, ...withCode(problem)));
    const more = texts.splice(PROBLEMS_SHOWN);
    item.hidden = own.length === 0;
    setChildren(first, texts);
    setChildren(rest, more);
    setText(
      summary,
      more.length > 0 ? `Runbook and ${counted(more.length, "similar problem")}` : "Runbook",
    );
  };
  return { item, show };
}

/** An open runbook stays open, and keeps the focus, while the problems change. */
export function problemList() {
  const groups = [...RUNBOOKS, GENERAL].map(problemGroup);
  const list = element(
    "ul",
    { class: "problems", hidden: true },
    ...groups.map(({ item }) => item),
  );
  const show = (/** @type {string[]} */ problems) => {
    list.hidden = problems.length === 0;
    for (const group of groups) group.show(problems);
  };
  return { element: list, show };
}
