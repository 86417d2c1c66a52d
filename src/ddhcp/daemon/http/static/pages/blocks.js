// Which server owns which part of an IPv4 subnet.

import { withQuery } from "../api.js";
import { status, useData } from "../data.js";
import { count } from "../format.js";
import { BlockMap, CELLS, extentOf, SMALLEST, zoomed } from "../map.js";
import { Empty, Head, Loading, Panel } from "../parts.js";
import { setQuery } from "../route.js";
import { theme } from "../theme.js";
import { html, useEffect, useRef, useState } from "../view.js";
import { TABS } from "./servers.js";
import { subnetLabel } from "./subnets.js";

const MAX_OWNERS = 200;

function Legend({ map, highlighted, onHighlight }) {
  const owners = map.owners.filter(({ blocks }) => blocks).sort((a, b) => b.self - a.self || b.blocks - a.blocks);
  return html`
    <ul id="legend" aria-label="Owners of blocks">
      ${owners.slice(0, MAX_OWNERS).map(({ id, title, colour, blocks }) => html`
        <li key=${id}>
          <button type="button" class="small" aria-pressed=${id === highlighted} onClick=${() => onHighlight(id === highlighted ? null : id)}>
            <i class="swatch" style=${{ background: colour }} /> ${title} <span class="quiet">${count(blocks)}</span>
          </button>
        </li>`)}
      ${!owners.length && html`<li class="quiet">No blocks are claimed in this range.</li>`}
    </ul>`;
}

function Canvas({ map, highlighted, cursor, onMove, onZoom }) {
  const canvas = useRef();
  useEffect(() => {
    const observer = new ResizeObserver(() => map.draw(canvas.current, cursor, highlighted)); // also called at once
    observer.observe(canvas.current.parentNode);
    return () => observer.disconnect();
  });
  const pointed = (event) => map.cellAt(canvas.current, event.offsetX, event.offsetY);
  function onKeyDown(event) {
    const { columns } = map.layout(canvas.current);
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -columns, ArrowDown: columns }[event.key];
    const factor = { "+": 0.25, Enter: 0.25, "-": 4, Home: Infinity }[event.key];
    if (step) onMove(Math.max(0, Math.min(map.total - 1, (cursor ?? -step) + step)));
    if (factor) onZoom(factor, cursor);
    if (step || factor) event.preventDefault();
  }
  return html`
    <canvas id="map" ref=${canvas} tabindex="0" role="img" aria-label="Blocks by owner. Arrow keys move, plus and minus zoom, Home shows all."
      onPointerMove=${(event) => onMove(pointed(event))} onClick=${(event) => onZoom(0.25, pointed(event))} onKeyDown=${onKeyDown} />`;
}

function NetworkMap({ pool, network }) {
  const extent = extentOf(pool, network);
  const [view, setView] = useState(extent); // [first block, blocks]
  const [cursor, setCursor] = useState(null);
  const [highlighted, setHighlighted] = useState(null);
  const loaded = useData(withQuery("map", { cells: CELLS, first: view[0], count: view[1] }));
  const isDark = theme.use() === "dark";
  if (!loaded.data) return html`<${Loading} ...${loaded} />`;
  const map = new BlockMap(loaded.data, pool, isDark);
  const isWhole = view[1] === extent[1];
  const isClosest = view[1] <= SMALLEST;
  function zoom(factor, cell = null) {
    if (factor < 1 && isClosest) return setCursor(cell); // a touch screen has no other way to point
    setView(zoomed(loaded.data, extent, factor, cell));
    return setCursor(null);
  }
  return html`
    <div class="head">
      <p id="map-window" class="quiet">${map.window}</p>
      <div class="tools" role="group" aria-label="Zoom">
        <button type="button" aria-label="Zoom in" disabled=${isClosest} onClick=${() => zoom(0.25)}>+</button>
        <button type="button" aria-label="Zoom out" disabled=${isWhole} onClick=${() => zoom(4)}>−</button>
        <button type="button" disabled=${isWhole} onClick=${() => zoom(Infinity)}>All</button>
      </div>
    </div>
    <${Canvas} map=${map} highlighted=${highlighted} cursor=${cursor} onMove=${setCursor} onZoom=${zoom} />
    <p id="map-cell" class="quiet" aria-live="polite">${cursor === null ? "Choose a cell to see its addresses and owner." : map.describe(cursor)}</p>
    <${Legend} map=${map} highlighted=${highlighted} onHighlight=${setHighlighted} />`;
}

export function Blocks({ query }) {
  const pool = status.use().data?.pool;
  const loaded = useData("subnets", { everyMs: 60000 });
  const subnets = loaded.data?.subnets ?? [];
  const { network } = subnets.find((each) => each.network === query.subnet) ?? subnets.find((each) => each.used) ?? subnets[0] ?? {};
  return html`
    <${Head} title="Blocks" tabs=${TABS}>
      ${network && html`
        <select aria-label="Subnet" value=${network} onChange=${({ target }) => setQuery({ subnet: target.value })}>
          ${subnets.map((subnet) => html`<option value=${subnet.network}>${subnetLabel(subnet)}</option>`)}
        </select>`}
    <//>
    <p class="quiet">Servers divide a subnet into blocks of addresses. Each block has one owner.</p>
    <${Panel}>
      <${Loading} ...${loaded} />
      ${pool && network && html`<${NetworkMap} key=${`${pool.network} ${network}`} pool=${pool} network=${network} />`}
      ${loaded.data && !network && html`<${Empty}>The map shows IPv4 subnets, and there is none.<//>`}
    <//>`;
}
