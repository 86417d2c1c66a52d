// The redundancy panel: whether this node's leases would survive its failure.

import { byId, element, renderList, setText } from "./dom.js";
import { count, duration, nodeName, plural } from "./format.js";

const MAX_NODES = 12;
const PILL_STATES = { up: "ok", unreachable: "warning", down: "failing" };

// Returns [state, headline, detail].
function assess(status) {
  if (!status) return ["unknown", "Unknown", "This node is not responding."];
  if (!status.redundancy) return ["unknown", "Unknown", "This node does not report its replication state."];
  const { leases, unreplicated, peers } = status.redundancy;
  if (!peers.length) return ["warning", "Not redundant", "Start a second ddhcp node for failover."];
  const up = peers.filter((peer) => peer.state === "up").length;
  const nodes = `${count(up + 1)} of ${count(peers.length + 1)} nodes up.`;
  if (!up) return ["failing", "Not redundant", `${nodes} No peer is reachable.`];
  if (unreplicated) {
    const detail = `${nodes} No replica for ${count(unreplicated)} of ${plural(leases, "lease")} on this node.`;
    return ["warning", unreplicated < leases ? "Degraded" : "Not redundant", detail];
  }
  const detail = leases ? `${nodes} All leases on this node are replicated.` : nodes;
  return up < peers.length ? ["warning", "Degraded", detail] : ["ok", "Redundant", detail];
}

function nodePill(node) {
  const text = nodeName(node) + (node.state === "up" ? "" : `: ${node.state}, ${duration(node.silent_s)}`);
  return element("li", { class: "pill", "data-state": PILL_STATES[node.state], title: text }, text);
}

// `status` is null while the daemon is unreachable.
export function renderRedundancy(status) {
  const [state, headline, detail] = assess(status);
  byId("redundancy").dataset.state = state;
  setText("redundancy-state", headline);
  setText("redundancy-detail", detail);
  const self = { name: status?.name ?? "this node", state: "up" };
  const nodes = status?.redundancy ? [self, ...status.redundancy.peers] : [];
  nodes.sort((a, b) => (a.state === "up") - (b.state === "up") || nodeName(a).localeCompare(nodeName(b)));
  renderList("nodes", nodes.slice(0, MAX_NODES), nodePill);
}
