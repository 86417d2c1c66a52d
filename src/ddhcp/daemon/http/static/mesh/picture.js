// The picture of a mesh: a tile for each node. Its devices are names, dots or only a count, by the size of the mesh.

import { count, nodeName, plural } from "../format.js";
import { href } from "../route.js";
import { html, useRef, useState } from "../view.js";
import { Icon } from "./icons.js";
import { Trail, useGlide } from "./motion.js";
import { isMissing } from "./scene.js";

const MAX_NODES = { names: 10, dots: 60 };
const MAX_DEVICES = { names: 8, dots: 24, counts: 0 }; // in one tile
const MAX_NAMED_MISSING = 12; // among counts
const FRESH_S = 12; // for which a roam stays marked
const LEGENDS = {
  names: "Each node leases addresses by itself. A device stands where it last renewed its lease.",
  dots: "A dot is a device, and a ring is one that has just roamed. ✕ marks a missing node.",
  counts: "Each tile is a node, with the number of its devices. ✕ marks a missing node.",
};

const freshMove = ({ move }) => (move && Date.now() / 1000 - move.noticedAt < FRESH_S ? move : null);
export const latestMove = (tiles) => tiles.flatMap((tile) => tile.present.map(freshMove)).filter(Boolean).sort((a, b) => b.time - a.time)[0];

const titleOf = ({ name, maker, address }) => [name, maker, address].filter(Boolean).join(", ");

export function Device({ device }) {
  const move = freshMove(device);
  return html`
    <li class=${move ? "device moved" : "device"} data-device=${device.id}>
      <a href=${href("devices", device.address)} title=${titleOf(device)}>
        <${Icon} name="device" />
        <span class="clip">${device.name}</span>
        ${device.maker && html`<span class="clip maker">${device.maker}</span>`}
        <span class="clip mono">${device.address}</span>
        ${move && html`<span class="clip origin">from ${nodeName(move.from)}</span>`}
      </a>
    </li>`;
}

const Dot = ({ device }) => html`
  <li class=${freshMove(device) ? "dot moved" : "dot"} data-device=${device.id} title=${titleOf(device)} />`;

// The latest arrival comes first, so that a full tile shows it too.
function Devices({ tile, detail }) {
  const shown = tile.present.toSorted((a, b) => (b.move?.time ?? 0) - (a.move?.time ?? 0)).slice(0, MAX_DEVICES[detail]);
  const more = tile.present.length - shown.length;
  const Shown = detail === "names" ? Device : Dot;
  return shown.length > 0 && html`
    ${detail === "names" && isMissing(tile) && html`<p class="more">Last seen here:</p>`}
    <ul aria-hidden=${detail === "dots"}>
      ${shown.map((device) => html`<${Shown} key=${device.id} device=${device} />`)}
      ${more > 0 && html`<li class="more">+${count(more)} more</li>`}
    </ul>`;
}

function stateOf(tile) {
  if (isMissing(tile)) return "missing";
  return tile.number === null ? "devices not listed" : plural(tile.number, "device");
}

// `load`: the tile's devices as a fraction of those of the busiest node.
function Tile({ tile, detail, isNamed, load, ...link }) {
  const search = tile.name || tile.address;
  const target = tile.number ? href("devices", "", { node: search }) : href("servers", "", { search });
  const label = `${nodeName(tile)}${tile.state === "this node" ? " (this node)" : ""}: ${stateOf(tile)}`;
  const figure = isMissing(tile) ? "✕" : count(tile.number);
  return html`
    <li class=${isNamed ? "tile named" : "tile"} data-node=${tile.address} data-state=${tile.state} style=${{ "--load": String(load) }}>
      <a href=${target} aria-label=${label} title=${label} ...${link}>
        ${detail === "names" && html`<${Icon} name=${isMissing(tile) ? "lost" : "node"} />`}
        ${isNamed && html`<strong class="clip">${nodeName(tile)}</strong>`}
        <span class="figure">${detail === "names" ? stateOf(tile) : figure}</span>
      </a>
      <${Devices} tile=${tile} detail=${detail} />
    </li>`;
}

function moveFocus(event) {
  if (event.altKey || event.ctrlKey || event.metaKey) return;
  const tiles = [...event.currentTarget.children];
  const current = event.target.closest(".tile");
  const distance = (tile) => Math.hypot(tile.offsetLeft - current.offsetLeft, tile.offsetTop - current.offsetTop);
  const nearest = (side) => tiles.filter((tile) => Math.sign(tile.offsetTop - current.offsetTop) === side).sort((a, b) => distance(a) - distance(b))[0];
  const next = {
    ArrowLeft: current.previousElementSibling,
    ArrowRight: current.nextElementSibling,
    ArrowUp: nearest(-1),
    ArrowDown: nearest(1),
    Home: tiles[0],
    End: tiles.at(-1),
  }[event.key];
  if (!next) return;
  event.preventDefault();
  next.querySelector("a").focus();
}

export function Picture({ tiles, isPartial }) {
  const picture = useRef();
  const [chosen, setChosen] = useState();
  useGlide(picture);
  const fitting = Object.keys(MAX_NODES).find((each) => tiles.length <= MAX_NODES[each]);
  const detail = isPartial ? "counts" : fitting ?? "counts";
  // A few tiles keep their places, so that only devices move. Many have trouble first, and are one stop of the Tab key.
  const ordered = detail === "names" ? tiles : tiles.toSorted((a, b) => isMissing(b) - isMissing(a));
  const tabStop = ordered.find((tile) => tile.address === chosen) ?? ordered[0];
  const busiest = Math.max(1, ...tiles.map((tile) => tile.number));
  const move = latestMove(tiles);
  return html`
    <div id="picture" ref=${picture} data-detail=${detail}>
      <ul class="tiles" aria-label="Nodes" onKeyDown=${moveFocus}>
        ${ordered.map((tile, at) => html`
          <${Tile} key=${tile.address} tile=${tile} detail=${detail} load=${tile.number / busiest}
            isNamed=${Boolean(fitting) || (isMissing(tile) && at < MAX_NAMED_MISSING)}
            tabindex=${detail === "names" || tile === tabStop ? 0 : -1} onFocus=${() => setChosen(tile.address)} />`)}
      </ul>
      ${move && html`<${Trail} key=${move.key} move=${move} tiles=${tiles} caption=${`roamed and ${move.isKept ? "kept" : "got"} ${move.address}`} />`}
    </div>
    <p class="quiet small legend">${LEGENDS[detail]}</p>`;
}
