// A mesh at a glance: the verdict with the totals, the picture, and the latest events.

import { count, duration, nodeName, plural, shortList } from "../format.js";
import { Empty, Loading, Panel } from "../parts.js";
import { href } from "../route.js";
import { html } from "../view.js";
import { Icon } from "./icons.js";
import { Picture } from "./picture.js";
import { countUnplaced, tilesOf } from "./scene.js";
import { MAX_LISTED, useScene } from "./watch.js";

const MAX_NAMED = 3;
const NODE_EVENTS = { lost: "contact lost", back: "back in contact", joined: "joined" };
const EMPTY = "Devices that arrive or roam will appear here, and nodes that are lost or back.";

function Totals({ mesh, tiles, unplaced, addresses }) {
  const devices = tiles?.reduce((sum, tile) => sum + (tile.number ?? 0), unplaced);
  const isWhole = !tiles?.some((tile) => tile.number === null);
  return html`
    <ul class="totals" aria-label="Totals of the mesh">
      <li><p id="mesh" role="status"><strong>${count(mesh.heard)} of ${count(mesh.nodes)}</strong> nodes heard</p></li>
      <li id="device-total"><strong>${count(devices)}</strong> ${devices === 1 ? "device" : "devices"}${!isWhole && " in sight"}</li>
      ${addresses.size > 0 && html`<li><strong>${count(addresses.free)}</strong> free addresses</li>`}
    </ul>`;
}

const NodeEvent = ({ kind, names }) => html`
  <${Icon} name=${kind === "lost" ? "lost" : "node"} />
  <strong>${shortList(names.slice(0, MAX_NAMED), names.length - MAX_NAMED)}</strong>
  <p>${NODE_EVENTS[kind]}</p>`;

const DeviceEvent = ({ kind, name, address, from, to, isKept }) => html`
  <${Icon} name=${from ? "moved" : "new"} />
  <a class="clip" href=${href("devices", address)}>${name}</a>
  ${kind === "served"
    ? html`<p>got <span>${address}</span> from ${nodeName(to)}</p>`
    : html`<p>${from ? `${nodeName(from)} →` : "new at"} ${nodeName(to)}, <span>${isKept ? "kept" : "got"} ${address}</span></p>`}`;

export function LatestEvents({ events = [], empty, legend, isOffline }) {
  return html`
    <${Panel} title="Latest events">
      <ol id="latest">
        ${events.map((event) => html`
          <li key=${event.key} data-kind=${event.kind}>
            <${event.names ? NodeEvent : DeviceEvent} ...${event} />
            <time>${duration(Date.now() / 1000 - event.time)} ago</time>
          </li>`)}
      </ol>
      ${events.length === 0 && html`<${Empty}>${empty}<//>`}
      <p class="quiet small legend">${isOffline ? "Not updated while this server is not responding." : legend}</p>
    <//>`;
}

// `data`: the last status. `verdict` and its `level` head the first box, and the children end that box.
export function Glance({ data, isOffline, verdict, level, children }) {
  const { scene, mesh, error, everyMs } = useScene(data);
  const tiles = scene && tilesOf(scene);
  const unplaced = scene ? countUnplaced(scene) : 0;
  const limit = scene?.isPartial ? ` Only the first ${count(MAX_LISTED)} devices are followed.` : "";
  return html`
    <section class="panel service summary" data-level=${level} aria-label="Service">
      <div class="head">
        <div>${verdict}</div>
        ${!isOffline && html`<${Totals} mesh=${mesh ?? data.mesh} tiles=${tiles} unplaced=${unplaced} addresses=${data.addresses} />`}
      </div>
      ${children}
    </section>
    <div class="glance">
      <${Panel} title=${isOffline ? "Nodes and their devices, as last known" : "Nodes and their devices"} tools=${html`<a href=${href("servers")}>Table of nodes</a>`}>
        ${!isOffline && html`<${Loading} data=${scene} error=${error} />`}
        ${scene && html`<${Picture} tiles=${tiles} isPartial=${scene.isPartial} />`}
        ${unplaced > 0 && html`<p id="unplaced" class="quiet small">Not shown: ${plural(unplaced, "device")} whose node is unknown until the next renewal.</p>`}
      <//>
      <${LatestEvents} events=${scene?.events} empty=${EMPTY} isOffline=${isOffline}
        legend=${`Updated every ${duration(everyMs / 1000)}, and not stored.${limit}`} />
    </div>`;
}
