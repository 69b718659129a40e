// The cluster during an incident: its problems, its nodes and routers, and its recent traffic.

import { TRAFFIC_CHARTS, activityPanel } from "./activity.js";
import { readProcesses } from "./api.js";
import { onStatus, verdict } from "./cluster_status.js";
import { element, setChildren, setText, withCode } from "./dom.js";
import { age, count, counted, latency, size } from "./format.js";
import { poll } from "./polling.js";
import { isStale, resourceMeters, uptime } from "./resources.js";
import { problemList } from "./runbooks.js";

/** @typedef {import("./responses.js").Cluster} Cluster */
/** @typedef {import("./responses.js").ClusterNode} ClusterNode */
/** @typedef {import("./responses.js").ClusterGroup} ClusterGroup */
/** @typedef {import("./types.js").Process} Process */
/** @typedef {import("./cluster_status.js").Status} Status */

const INTERVAL_MS = 4_000;

/** Labels of the roles whose names in the API differ. @type {Record<string, string>} */
const ROLES = { voter: "follower", none: "no replica", damaged: "corrupt" };

/** @param {ClusterGroup} group */
const nameOf = ({ partition }) => (partition === null ? "metadata" : `partition ${partition}`);

/** @param {Cluster["cluster"]} cluster */
function replicationText({ nodes, replication }) {
  if (nodes === 1) return "";
  return nodes < replication
    ? `${nodes} of ${replication} configured replicas`
    : `replication factor ${replication}`;
}

/**
 * @param {import("./types.js").Route} route
 * @returns {import("./types.js").View}
 */
export function clusterView({ options }) {
  const headline = element("p", { class: "headline", role: "status" }, "Loading cluster status…");
  const problems = problemList();
  const bottlenecks = element("ul", {
    class: "bottlenecks",
    "aria-label": "Bottlenecks",
    hidden: true,
  });
  const facts = element("p", { class: "totals" });
  const nodes = element("div", { class: "nodes" });
  const activity = activityPanel(
    { path: ["cluster"], permission: "ViewCluster", charts: TRAFFIC_CHARTS },
    options,
  );
  /** @type {Status | undefined} */
  let status;
  /** @type {Process[]} */
  let processes = [];

  const unsubscribe = onStatus((latest) => {
    status = latest;
    show(status);
  });
  const sampling = poll(
    async (signal) => {
      ({ processes } = await readProcesses(signal));
      if (status) show(status);
    },
    INTERVAL_MS,
    { waitsForTimeouts: true },
  );

  /** @param {Status} answer */
  function show(answer) {
    const { cluster, version, last_backup_ms: backupAt } = answer;
    const { state, headline: text } = verdict(answer);
    headline.className = `headline ${state}`;
    setText(headline, text);
    problems.show(cluster.troubles);
    // During an upgrade, the response can come from a release without this field.
    const limits = cluster.bottlenecks ?? [];
    bottlenecks.hidden = limits.length === 0;
    setChildren(
      bottlenecks,
      limits.map((text) => element("li", {}, ...withCode(text))),
    );
    const parts = [
      `${count(cluster.led)} of ${counted(cluster.groups, "Raft group")} have a ${answer.isPreview ? "known " : ""}leader`,
      replicationText(cluster),
      cluster.moving > 0 ? `${count(cluster.moving)} rebalancing` : "",
      backupAt ? `last backup ${age(backupAt)}` : backupAt === null && "no backup recorded",
      `version ${version}`,
      `cluster ${cluster.cluster.slice(0, 8)}`,
    ];
    setText(facts, parts.filter(Boolean).join(" · "));
    const reports = new Map(processes.map((process) => [process.node, process]));
    setChildren(nodes, [
      ...answer.nodes.map((node) => nodeCard(node, answer, reports.get(node.node))),
      ...processes.filter(({ router }) => router).map(routerCard),
    ]);
  }

  return {
    title: "Cluster",
    element: element(
      "section",
      { class: "view view-cluster" },
      element("header", { class: "view-head" }, element("h1", {}, "Cluster"), facts),
      headline,
      problems.element,
      bottlenecks,
      nodes,
      legend(),
      activity.element,
    ),
    close: () => {
      unsubscribe();
      sampling.stop();
      activity.close();
    },
  };
}

/**
 * @param {ClusterNode} node
 * @param {Status} status
 * @param {Process} [process] absent for an older release
 */
function nodeCard(node, { cluster, groups, isPreview }, process) {
  const isPending = isPreview && !node.answers && node.state !== "decommissioned";
  const lag = node.lags.reduce((most, { entries }) => Math.max(most, entries), 0);
  const id = `node ${node.node.slice(0, 8)}`;
  const release = node.release || process?.release;
  const flushMs = process?.flush_ms ?? null;
  const notes = [
    node.address && id,
    node.zone && `zone ${node.zone}`,
    release && `version ${release}`,
    process && uptime(process, !node.answers || isStale(process)),
    cluster.answered_by === node.node && "serves this page",
  ];
  const state = node.answers
    ? node.state
    : `${node.state}, ${isPending ? "pending" : "unreachable"}`;
  const colour = isPending
    ? "delayed"
    : node.answers && node.state === "active"
      ? "ready"
      : "blocked";
  /** @type {[string, string][]} */
  const facts = [
    ["Leader of", isPending ? "–" : `${count(node.leads)} of ${count(node.replicas)}`],
    ["Lag", !node.answers || isPreview ? "–" : lag === 0 ? "none" : `${count(lag)} entries`],
    ["Flush", flushMs === null ? "–" : latency(flushMs)],
    ["Free disk", node.free_bytes == null ? "–" : size(node.free_bytes)],
  ];
  return element(
    "article",
    {
      class: `node ${node.answers || isPending ? "" : "silent"} ${node.refuses_sends ? "full" : ""}`,
    },
    element(
      "header",
      {},
      element("h2", { title: node.node }, node.address || id),
      element("span", { class: `badge ${colour}` }, state),
    ),
    element("p", { class: "node-notes" }, notes.filter(Boolean).join(" · ")),
    process && resourceMeters(process),
    element(
      "dl",
      { class: "figures" },
      ...facts.map(([name, value]) =>
        element("div", {}, element("dt", {}, name), element("dd", {}, value)),
      ),
    ),
    groupMap(node, groups),
  );
}

/** @param {Process} process */
function routerCard(process) {
  const isDown = isStale(process);
  const id = `router ${process.node.slice(0, 8)}`;
  const notes = [process.host && id, `version ${process.release}`, uptime(process, isDown)];
  const state = element(
    "span",
    { class: `badge ${isDown ? "blocked" : "ready"}` },
    isDown ? "not reporting" : "routing",
  );
  return element(
    "article",
    { class: `node ${isDown ? "silent" : ""}` },
    element("header", {}, element("h2", { title: process.node }, process.host || id), state),
    element("p", { class: "node-notes" }, notes.filter(Boolean).join(" · ")),
    resourceMeters(process),
  );
}

/**
 * A small square for each group: what this node is to it.
 *
 * @param {ClusterNode} node
 * @param {ClusterGroup[]} groups
 */
function groupMap(node, groups) {
  const squares = groups.map((group) => {
    const replica = group.replicas.find((it) => it.node === node.node);
    const lag = node.lags.find((it) => it.partition === group.partition);
    const role = group.leader === node.node ? "leader" : (replica?.role ?? "none");
    const behind = lag ? `, ${count(lag.entries)} entries behind` : "";
    const title = `${nameOf(group)}: ${ROLES[role] ?? role}${behind}`;
    return element("span", { class: `group ${role} ${lag ? "behind" : ""}`, title });
  });
  const label = `Leader of ${node.leads} of ${groups.length} Raft groups, with ${node.replicas} replicas`;
  return element("div", { class: "groups", role: "img", "aria-label": label }, ...squares);
}

function legend() {
  const entries = [
    ["leader", "leader"],
    ["voter", "follower"],
    ["joining", "joining or leaving"],
    ["voter behind", "lagging"],
    ["none", "no replica"],
  ];
  return element(
    "p",
    { class: "legend" },
    "Each square is a Raft group; the first is the metadata group: ",
    ...entries.map(([name, text]) =>
      element("span", {}, element("i", { class: `group ${name}` }), text),
    ),
  );
}
