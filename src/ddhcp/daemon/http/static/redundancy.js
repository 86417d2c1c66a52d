// The redundancy panel: whether this node's leases would survive its failure.

import { openForm } from "./change.js";
import { button, byId, element, renderList, setText } from "./dom.js";
import { count, duration, nodeName, plain, plural } from "./format.js";

const MAX_NODES = 12;
const PILL_STATES = { up: "ok", unreachable: "warning", down: "failing" };

// A node that has just returned counts its partners as up until they have failed to answer.
const isUnreached = (peer) => peer.state === "up" && peer.phase === "unconfirmed";

// Returns [state, headline, detail].
function assess(status) {
  if (!status) return ["unknown", "Unknown", "This node is not responding."];
  if (!status.redundancy) return ["unknown", "Unknown", "This node does not report its replication state."];
  const { peers, ...counts } = status.redundancy;
  const leases = counts.leases + (counts.leases6 ?? 0);
  const unreplicated = counts.unreplicated + (counts.unreplicated6 ?? 0);
  if (status.replicas === 0) return ["warning", "Not redundant", "Replication is turned off (swarm.replicas)."];
  if (!peers.length && !leases && status.peers.ddhcp) return ["unknown", "Idle", "No leases to replicate yet."];
  if (!peers.length) return ["warning", "Not redundant", "No peer shares leases with this node."];
  const up = peers.filter((peer) => peer.state === "up" && !isUnreached(peer));
  const summary = `${count(up.length)} of ${plural(peers.length, "failover peer")} up.`;
  if (peers.every(isUnreached)) return ["warning", "Not redundant", "No failover peer has been reached yet."];
  if (!up.length) return ["failing", "Not redundant", summary];
  if (unreplicated) {
    return ["warning", "Degraded", `${summary} Too few replicas for ${count(unreplicated)} of ${plural(leases, "lease")}.`];
  }
  if (up.length < peers.length) return ["warning", "Degraded", summary];
  if (!up.some((peer) => peer.partner)) return ["ok", "Replicated", `${summary} None serves this node's client links.`];
  return ["ok", "Redundant", `${summary} All leases stored here are replicated.`];
}

function nodePill(node) {
  const absence = node.state === "up" ? "" : `: ${node.state}, ${duration(node.silent_s)}`;
  const [state, note] = isUnreached(node) ? ["warning", ": not reached yet"] : [PILL_STATES[node.state], absence];
  const text = nodeName(node) + note;
  return element("li", { class: "pill", "data-state": state, title: text }, text);
}

const needsAttention = (peer) => peer.phase !== "normal";

function partnerRow(peer) {
  const name = nodeName(peer);
  const action = (text, open) => button(text, () => open(peer), { "aria-label": `${text}: ${name}` });
  const ends = peer.ends ? ` ${peer.atEnd} in ${peer.ends}.` : "";
  return element("li", {},
    element("p", {}, element("strong", {}, `${name}: ${peer.phase}. `), plain(peer.meaning) + ends),
    element("div", { class: "tools" },
      peer.state === "unreachable" ? action("Declare down", declareDown) : "",
      peer.state !== "up" ? action("Retire", retire) : ""));
}

function declareDown(peer) {
  openForm({
    title: `Declare ${nodeName(peer)} down`,
    help: "This node takes over its free addresses. First make sure that it is off: if it still serves clients, "
      + "two of them can get the same address.",
    action: "Declare down",
    isDestructive: true,
    done: `${nodeName(peer)} is declared down.`,
    request: () => ({ method: "POST", path: `peers/${encodeURIComponent(peer.address)}/down` }),
  });
}

function retire(peer) {
  openForm({
    title: `Retire ${nodeName(peer)}`,
    help: "For a server that is off and will not return. Its addresses are taken over, and it no longer counts as missing.",
    action: "Retire",
    isDestructive: true,
    done: `${nodeName(peer)} is retired.`,
    request: () => ({ method: "POST", path: `peers/${encodeURIComponent(peer.address)}/retire` }),
  });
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
  // Only what is shown, so that the buttons are not replaced at every refresh.
  const shown = ({ name, address, state, phase, meaning, ends_s: ends, at_end: atEnd }) =>
    ({ name, address, state, phase, meaning, atEnd, ends: ends && duration(ends) });
  renderList("partners", (status?.redundancy?.peers ?? []).filter(needsAttention).map(shown), partnerRow);
}
