// Failover partners at a glance. The tiles come from the status, and the devices from this server's copies of all
// leases, so an open page makes no server ask another.

import { partnersOf, poll, status } from "../data.js";
import { duration, nodeName, plain } from "../format.js";
import { Panel } from "../parts.js";
import { href } from "../route.js";
import { html, shared, useLayoutEffect } from "../view.js";
import { LatestEvents } from "./glance.js";
import { Icon } from "./icons.js";
import { emptyScene, isMissing, withArrivals, withNodes } from "./scene.js";
import { familyOf, getLeases, intervalMs, MAX_LISTED } from "./watch.js";

const MAX_EVENTS = 4; // as tall as the tiles
const EMPTY = "New devices will appear here, and servers that are lost or back.";

const watched = shared(emptyScene(Date.now() / 1000)); // outlasts a visit to another page

function serversOf(data) {
  const own = { name: data.name, address: data.address, client_address: data.client_address, state: "this node", phase: "this server" };
  const others = partnersOf(data).map((peer) => ({
    ...peer,
    state: peer.state === "up" ? "heard" : "missing",
    dashboard: data.dashboards.find(({ name }) => name === (peer.name ?? peer.address))?.url,
  }));
  return [own, ...others].sort((a, b) => nodeName(a).localeCompare(nodeName(b)));
}

// The leases are read again only after a sign of a new one.
function followArrivals(family, everyMs) {
  let listedFor = "";
  async function load() {
    const { redundancy, statistics } = status.get().data;
    const signs = String([redundancy.leases, redundancy.leases6, statistics["dhcp.recv_pkg"], statistics["dhcp6.recv_pkg"]]);
    if (signs === listedFor) return null;
    const { clients } = await getLeases(family, MAX_LISTED);
    listedFor = signs;
    return clients;
  }
  return poll(load, ({ data }) => data && watched.set(withArrivals(watched.get(), data, Date.now() / 1000)), { everyMs });
}

const Server = ({ server }) => html`
  <li class="tile named" data-node=${server.address} data-state=${server.state}>
    <a href=${href("servers")}>
      <${Icon} name=${isMissing(server) ? "lost" : "node"} />
      <strong class="clip">${nodeName(server)}</strong>
      <span class="figure">${plain(server.phase)}</span>
    </a>
    <p class="more mono">${server.client_address}</p>
    ${server.silent_s > 0 && isMissing(server) && html`<p class="more">not heard for ${duration(server.silent_s)}</p>`}
    ${server.dashboard && !isMissing(server) && html`<p class="more"><a href=${server.dashboard} rel="noreferrer">Its dashboard</a></p>`}
  </li>`;

// `data`: the last status.
export function Partners({ data, isOffline }) {
  const servers = serversOf(data);
  const family = familyOf(data);
  const leases = family === 4 ? data.redundancy.leases : data.redundancy.leases6;
  const isFollowed = leases < MAX_LISTED;
  const everyMs = intervalMs(0, leases);
  const scene = watched.use();
  useLayoutEffect(() => watched.set(withNodes(watched.get(), servers, Date.now() / 1000)), [data]);
  useLayoutEffect(() => (isFollowed ? followArrivals(family, everyMs) : undefined), [isFollowed, family, everyMs]);
  const whileOffline = (server) => (server.state === "this node"
    ? { ...server, state: "missing", phase: "not responding" }
    : { ...server, phase: `was ${server.phase}`, silent_s: 0 });
  return html`
    <div class="glance partners">
      <${Panel} title="Servers">
        <div id="picture" data-detail="names">
          <ul class="tiles">
            ${(isOffline ? servers.map(whileOffline) : servers).map((server) => html`<${Server} key=${server.address} server=${server} />`)}
          </ul>
        </div>
      <//>
      <${LatestEvents} events=${scene.events.slice(0, MAX_EVENTS)} empty=${EMPTY} isOffline=${isOffline}
        legend=${isFollowed ? `Updated every ${duration(everyMs / 1000)}, and not stored.` : "There are too many devices to list the new ones."} />
    </div>`;
}
