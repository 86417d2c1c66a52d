// A mesh at a glance: the verdict with the totals, the picture, and the latest events.
// partners.js uses the same verdict and events outside a mesh.

import { count, duration, nodeName, plural, shortList } from "../format.js";
import { Empty, Loading, Panel } from "../parts.js";
import { href } from "../route.js";
import { html } from "../view.js";
import { Icon } from "./icons.js";
import { Picture } from "./picture.js";
import { countUnplaced, latest, tilesOf } from "./scene.js";
import { MAX_LISTED, useScene } from "./watch.js";

const MAX_EVENTS = 7;
const MAX_NAMED = 3;
const NODE_EVENTS = { lost: "contact lost", back: "back in contact", joined: "joined" };
const EMPTY = "Devices that arrive or roam will appear here, and nodes that are lost or back.";

export const FreeAddresses = ({ size, free, available }) => size > 0 && html`
  <li id="free-total"><strong>${count(available)}</strong> free ${available === 1 ? "address" : "addresses"}</li>
  ${free > available && html`
    <li id="withheld-total" title="Unused, but this server cannot lease them now"><strong>${count(free - available)}</strong> withheld</li>`}`;

function Totals({ mesh, tiles, unplaced, addresses }) {
  const devices = tiles?.reduce((sum, tile) => sum + (tile.number ?? 0), unplaced);
  const isWhole = !tiles?.some((tile) => tile.number === null);
  return html`
    <li><p id="mesh" role="status"><strong>${count(mesh.heard)} of ${count(mesh.nodes)}</strong> nodes heard</p></li>
    <li id="device-total"><strong>${count(devices)}</strong> ${devices === 1 ? "device" : "devices"}${!isWhole && " in sight"}</li>
    <${FreeAddresses} ...${addresses} />`;
}

// The first box of the Overview. `verdict`, in the colour of `level`, and `totals` head it. The children end it.
export const Summary = ({ verdict, level, totals, children }) => html`
  <section class="panel summary" data-level=${level} aria-label="Service">
    <div class="head">
      <div>${verdict}</div>
      ${totals && html`<ul class="totals" aria-label="Totals">${totals}</ul>`}
    </div>
    ${children}
  </section>`;

export const Unplaced = ({ number, noun }) => number > 0 && html`
  <p id="unplaced" class="quiet small">Not shown: ${plural(number, "device")} whose ${noun} is unknown until the next renewal.</p>`;

const NodeEvent = ({ kind, names }) => html`
  <${Icon} name=${kind === "lost" ? "lost" : "node"} />
  <strong>${shortList(names.slice(0, MAX_NAMED), names.length - MAX_NAMED)}</strong>
  <p>${NODE_EVENTS[kind]}</p>`;

function Happening({ kind, address, from, to, isKept }) {
  if (kind === "served") return html`got <span>${address}</span> from ${nodeName(to)}`;
  if (kind === "kept") return html`${from ? `${nodeName(from)} →` : "now at"} ${nodeName(to)}, <span>kept ${address}</span>`;
  return html`${from ? `${nodeName(from)} →` : "new at"} ${nodeName(to)}, <span>${isKept ? "kept" : "got"} ${address}</span>`;
}

const DeviceEvent = (event) => html`
  <${Icon} name=${["moved", "kept"].includes(event.kind) ? "moved" : "new"} />
  <a class="clip" href=${href("devices", event.address)}>${event.name}${event.maker && ` (${event.maker})`}</a>
  <p><${Happening} ...${event} /></p>`;

export function LatestEvents({ events = [], limit = MAX_EVENTS, empty, legend, isOffline }) {
  const note = isOffline ? "Not updated while this server is not responding." : legend;
  return html`
    <${Panel} title="Latest events">
      <ol id="latest">
        ${latest(events, limit).map((event) => html`
          <li key=${event.key} data-kind=${event.kind}>
            <${event.names ? NodeEvent : DeviceEvent} ...${event} />
            <time>${duration(Date.now() / 1000 - event.time)} ago</time>
          </li>`)}
      </ol>
      ${events.length === 0 && html`<${Empty}>${empty}<//>`}
      ${note && html`<p class="quiet small legend">${note}</p>`}
    <//>`;
}

// `data`: the last status. The other arguments are for the `Summary`.
export function Glance({ data, isOffline, ...summary }) {
  const { scene, mesh, error, everyMs } = useScene(data);
  const tiles = scene && tilesOf(scene);
  const unplaced = scene ? countUnplaced(scene) : 0;
  const limit = scene?.isPartial ? ` Only the first ${count(MAX_LISTED)} devices are followed.` : "";
  const totals = html`<${Totals} mesh=${mesh ?? data.mesh} tiles=${tiles} unplaced=${unplaced} addresses=${data.addresses} />`;
  return html`
    <${Summary} ...${summary} totals=${!isOffline && totals} />
    <div class="glance">
      <${Panel} title=${isOffline ? "Nodes and their devices, as last known" : "Nodes and their devices"} tools=${html`<a href=${href("servers")}>Table of nodes</a>`}>
        ${!isOffline && html`<${Loading} data=${scene} error=${error} />`}
        ${scene && html`<${Picture} tiles=${tiles} isPartial=${scene.isPartial} />`}
        <${Unplaced} number=${unplaced} noun="node" />
      <//>
      <${LatestEvents} events=${scene?.events} empty=${EMPTY} isOffline=${isOffline}
        legend=${`Updated every ${duration(everyMs / 1000)}, and not stored.${limit}`} />
    </div>`;
}
