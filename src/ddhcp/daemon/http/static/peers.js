// The peer table.

import { get } from "./api.js";
import { clipped, element, renderList, setNote } from "./dom.js";
import { count, duration, nodeName, plain } from "./format.js";

const MAX_SHOWN = 200;

export async function refreshPeers() {
  const { peers, left_out: leftOut } = await get(`peers?limit=${MAX_SHOWN}`);
  renderList("peers", peers.sort((a, b) => nodeName(a).localeCompare(nodeName(b))), peerRow);
  setNote("peers-empty", leftOut ? `${count(leftOut)} more are not shown.` : peers.length ? "" : "No peers found.");
}

function peerRow(peer) {
  const state = peer.state === "up" ? "" : element("p", { class: "heard", "data-state": peer.state }, peer.state);
  return element("tr", {},
    element("td", { title: `${nodeName(peer)}, ${peer.reached_at}, node ID ${peer.node_id}` }, nodeName(peer), state),
    element("td", {}, element("span", { class: "tag", "data-state": peer.kind }, plain(peer.software || peer.kind))),
    clipped("td", duration(peer.heard_ago_s), "num"),
    clipped("td", duration(peer.refresh_s), "num widest"),
    clipped("td", peer.loss === null ? null : `${Math.round(peer.loss * 100)}%`, "num"));
}
