// The nodes of the cluster, which groups they lead, and what is wrong with what to do about it.

import { readCluster } from "./api.js";
import { element, setText, withCode } from "./dom.js";
import { count, counted, size } from "./format.js";
import { poll } from "./polling.js";

/** @typedef {import("./types.js").Cluster} Cluster */
/** @typedef {import("./types.js").ClusterNode} ClusterNode */
/** @typedef {import("./types.js").ClusterGroup} ClusterGroup */

const INTERVAL_MS = 4_000;

/** Labels of the roles whose names in the API differ. @type {Record<string, string>} */
const ROLES = { voter: "follower", none: "no replica", damaged: "corrupt" };

/**
 * How the cluster is, in a few words.
 *
 * @param {Cluster} cluster
 * @returns {{ state: "good" | "warn" | "bad", text: string }}
 */
export function verdict({ cluster }) {
  const { troubles, nodes, may_fail: mayFail } = cluster;
  if (troubles.length > 0) return { state: "bad", text: counted(troubles.length, "problem") };
  return { state: nodes > 1 && mayFail === 0 ? "warn" : "good", text: failures(cluster) };
}

/** @param {Cluster["cluster"]} cluster */
function failures({ nodes, may_fail: mayFail }) {
  if (nodes === 1) return "Single node, no replication";
  return mayFail === 0 ? "No failure tolerance" : `Tolerates ${counted(mayFail, "node failure")}`;
}

/** @param {ClusterGroup} group */
const nameOf = ({ partition }) => (partition === null ? "metadata" : `partition ${partition}`);

/** @returns {import("./types.js").View} */
export function clusterView() {
  const headline = element("p", { class: "headline", role: "status" }, "Loading cluster status…");
  const problems = element("ul", { class: "problems" });
  const facts = element("p", { class: "totals" });
  const nodes = element("div", { class: "nodes" });
  let shown = "";

  const polling = poll(async (signal) => {
    const cluster = await readCluster(signal);
    const answer = JSON.stringify(cluster);
    // The page is left alone while nothing changes, so that a selected text stays selected.
    if (answer === shown) return;
    shown = answer;
    show(cluster);
  }, INTERVAL_MS);

  /** @param {Cluster} answer */
  function show(answer) {
    const { cluster, version } = answer;
    const { state, text } = verdict(answer);
    headline.className = `headline ${state}`;
    const beginning = { good: "Healthy. ", bad: `${text}. `, warn: "" }[state];
    setText(headline, `${beginning}${failures(cluster)}.`);
    problems.replaceChildren(
      ...cluster.troubles.map((problem) => element("li", {}, ...withCode(problem))),
    );
    const parts = [
      `${count(cluster.led)} of ${counted(cluster.groups, "Raft group")} have a leader`,
      `replication factor ${cluster.replication}`,
      cluster.moving > 0 ? `${count(cluster.moving)} rebalancing` : "",
      `version ${version}`,
      `cluster ${cluster.cluster.slice(0, 8)}`,
    ];
    setText(facts, parts.filter(Boolean).join(" · "));
    nodes.replaceChildren(...answer.nodes.map((node) => nodeCard(node, answer)));
  }

  return {
    title: "Cluster",
    element: element(
      "section",
      { class: "view view-cluster" },
      element("header", { class: "view-head" }, element("h1", {}, "Cluster"), facts),
      headline,
      problems,
      nodes,
      legend(),
    ),
    close: polling.stop,
  };
}

/**
 * @param {ClusterNode} node
 * @param {Cluster} cluster
 */
function nodeCard(node, { cluster, groups }) {
  const lag = node.lags.reduce((most, { entries }) => Math.max(most, entries), 0);
  const id = `node ${node.node.slice(0, 8)}`;
  const notes = [
    node.address && id,
    node.zone && `zone ${node.zone}`,
    cluster.answered_by === node.node && "serves this page",
  ];
  const state = node.answers ? node.state : `${node.state}, unreachable`;
  /** @type {[string, string][]} */
  const facts = [
    ["Leader of", `${count(node.leads)} of ${count(node.replicas)}`],
    ["Lag", lag === 0 ? "none" : `${count(lag)} entries`],
    ["Free disk", node.free_bytes === null ? "–" : size(node.free_bytes)],
  ];
  return element(
    "article",
    { class: `node ${node.answers ? "" : "silent"} ${node.refuses_sends ? "full" : ""}` },
    element(
      "header",
      {},
      element("h2", { title: node.node }, node.address || id),
      element(
        "span",
        { class: `badge ${node.answers && node.state === "active" ? "ready" : "blocked"}` },
        state,
      ),
    ),
    element("p", { class: "node-notes" }, notes.filter(Boolean).join(" · ")),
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
