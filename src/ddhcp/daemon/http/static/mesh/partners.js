// A server and its failover partners at a glance. The tiles come from the status, and the devices from the leases that
// this server stores, so an open page makes no server ask another.

import { get } from "../api.js";
import { partnersOf, poll } from "../data.js";
import { count, duration, nodeName, plain, plural } from "../format.js";
import { leaseCounts } from "../pages/servers.js";
import { Panel } from "../parts.js";
import { href } from "../route.js";
import { html, shared, useLayoutEffect, useRef } from "../view.js";
import { FreeAddresses, LatestEvents, Summary, Unplaced } from "./glance.js";
import { Icon } from "./icons.js";
import { Trail, useGlide } from "./motion.js";
import { Device, latestMove } from "./picture.js";
import { emptyScene, isMissing, tilesOf, withLatestLeases, withNodes } from "./scene.js";
import { familyOf } from "./watch.js";

// With these limits, the page of a pair fits a laptop's screen even beside a warning.
const MAX_EVENTS = 5;
const MAX_DEVICES = 8;
const TIMING = { minPauseMs: 3000 }; // each lease causes a refresh, and the tiles of a busy server must stay readable
const EMPTY_ALONE = "New devices will appear here.";
const EMPTY = "New devices will appear here, servers that are lost or back, and devices that keep their address meanwhile.";

const watched = shared(emptyScene(Date.now() / 1000)); // outlasts a visit to another page

function serversOf(data) {
  const own = { name: data.name, address: data.address, client_address: data.client_address, state: "this node", phase: "this server", heard: true };
  const others = partnersOf(data).map((peer) => ({
    ...peer,
    state: peer.state === "up" ? "heard" : "missing",
    phase: plain(peer.condition),
    dashboard: data.dashboards.find(({ name }) => name === (peer.name ?? peer.address))?.url,
  }));
  return [own, ...others].sort((a, b) => nodeName(a).localeCompare(nodeName(b)));
}

function onLeases({ data }) {
  if (data) watched.set(withLatestLeases(watched.get(), data, Date.now() / 1000));
}

function Totals({ data, servers }) {
  const [leases4, leases6] = leaseCounts(data);
  const leases = leases4 + leases6;
  const heard = servers.filter((server) => server.heard);
  const hasAll = data.peers.known < servers.length && data.peers.known <= data.replicas;
  return html`
    ${servers.length > 1 && html`<li id="server-total"><strong>${heard.length} of ${servers.length}</strong> servers heard</li>`}
    <li id="lease-total"><strong>${count(leases)}</strong> ${leases === 1 ? "lease" : "leases"}${!hasAll && " on this server"}</li>
    <${FreeAddresses} ...${data.addresses} />`;
}

const Server = ({ server }) => html`
  <li class="tile named" data-node=${server.address} data-state=${server.state}>
    <a href=${href("servers")}>
      <${Icon} name=${isMissing(server) ? "lost" : "node"} />
      <strong class="clip">${nodeName(server)}</strong>
      <span class="figure">${server.phase}${server.number > 0 && html` <span class="number">· ${plural(server.number, "device")}</span>`}</span>
    </a>
    <div class="more contact">
      <p class="mono clip">${server.client_address}</p>
      ${server.silent_s > 0 && isMissing(server) && html`<p>heard ${duration(server.silent_s)} ago</p>`}
      ${server.dashboard && !isMissing(server) && html`<a href=${server.dashboard} rel="noreferrer">Its dashboard</a>`}
    </div>
    <ul>
      ${server.present.map((device) => html`<${Device} key=${device.id} device=${device} />`)}
      ${server.present.length === 0 && html`<li class="more">No recent device</li>`}
    </ul>
  </li>`;

function whileOffline(server) {
  if (server.state === "this node") return { ...server, state: "missing", phase: "not responding" };
  return { ...server, phase: `was ${server.phase}`, silent_s: 0 };
}

function Tiles({ tiles }) {
  const picture = useRef();
  useGlide(picture);
  const move = latestMove(tiles);
  return html`
    <div id="picture" ref=${picture} data-detail="names">
      <ul class="tiles">${tiles.map((server) => html`<${Server} key=${server.address} server=${server} />`)}</ul>
      ${move && html`<${Trail} key=${move.key} move=${move} tiles=${tiles} caption="kept its address" />`}
    </div>`;
}

// `data`: the last status. The other arguments are for the `Summary`.
export function Partners({ data, isOffline, ...summary }) {
  const servers = serversOf(data);
  const family = familyOf(data);
  const scene = watched.use();
  const tiles = tilesOf(scene).map((tile) => ({ ...tile, present: tile.present.slice(0, MAX_DEVICES), number: scene.numbers?.[tile.address] }));
  useLayoutEffect(() => watched.set(withNodes(watched.get(), servers, Date.now() / 1000)), [data]);
  useLayoutEffect(() => poll(() => get(`latest-leases?family=${family}`), onLeases, TIMING), [family]);
  return html`
    <${Summary} ...${summary} totals=${!isOffline && html`<${Totals} data=${data} servers=${servers} />`} />
    <div class="glance partners">
      <${Panel} title="Servers" tools=${html`<a href=${href("devices")}>All devices</a>`}>
        <${Tiles} tiles=${isOffline ? tiles.map(whileOffline) : tiles} />
        <p class="quiet small legend">A tile counts the devices that last renewed at its server, and shows the latest.</p>
        <${Unplaced} number=${scene.unplaced} noun="server" />
      <//>
      <${LatestEvents} events=${scene.events} limit=${MAX_EVENTS} empty=${servers.length > 1 ? EMPTY : EMPTY_ALONE} isOffline=${isOffline} />
    </div>`;
}
