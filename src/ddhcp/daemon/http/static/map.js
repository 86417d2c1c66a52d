// The block map: each cell shows one or more blocks, coloured by owner. Cells are drawn on a canvas and zooming requests
// a smaller window, so a /8 with four million blocks costs no more than a small pool.

import { byId, element, setText } from "./dom.js";
import { count, ipv4Number, plain } from "./format.js";

const CELLS = 4096;
const SMALLEST = 64; // blocks in the closest view
const NOTHING_DESCRIBED = "Point at a cell, or use the arrow keys.";
const [TENTATIVE, CLAIMED, CLAIMING, OURS, BLOCKED] = [1, 2, 3, 4, 5];

const ipv4 = (number) => [24, 16, 8, 0].map((shift) => Math.floor(number / 2 ** shift) % 256).join(".");

// Hashes an owner's address to a stable hue. The range from 145 to 200 degrees is reserved for this node.
function hue(owner) {
  let sum = 2166136261;
  for (const char of owner) sum = Math.imul(sum ^ char.codePointAt(0), 16777619) >>> 0;
  return (200 + (sum * 137.508) % 305) % 360;
}

export class PoolMap {
  // load(query): resolves to a response of /map
  constructor(load) {
    this.load = load;
    this.canvas = byId("map");
    this.window = null; // [first block, blocks], null for the whole network
    this.pool = null;
    this.data = null;
    this.cursor = null;
    this.described = null; // the cell that the line below the map is about
    this.highlighted = null; // the highlighted owner
    this.legendKey = "";
    this.canvas.addEventListener("pointermove", (event) => this.#point(event));
    this.canvas.addEventListener("pointerleave", () => this.#move(null));
    this.canvas.addEventListener("click", (event) => { this.#point(event); this.zoom(0.25); });
    this.canvas.addEventListener("wheel", (event) => {
      if (!event.ctrlKey && !event.shiftKey) return; // leave normal scrolling alone
      event.preventDefault();
      this.#point(event);
      this.zoom(event.deltaY < 0 ? 0.5 : 2);
    }, { passive: false });
    this.canvas.addEventListener("keydown", (event) => this.#key(event));
    byId("zoom-in").addEventListener("click", () => this.zoom(0.25));
    byId("zoom-out").addEventListener("click", () => this.zoom(4));
    byId("zoom-all").addEventListener("click", () => this.show(null));
    byId("map-network").addEventListener("change", () => this.show(null));
    new ResizeObserver(() => this.draw()).observe(this.canvas);
  }

  setPool(pool) {
    this.pool = pool;
  }

  // The selected network as [first block, blocks]. Block indices count from the pool's prefix, modulo 2^32 addresses.
  #extent() {
    const { network, block_size: size } = this.pool;
    const [address, length] = (byId("map-network").value || network).split("/");
    const offset = (ipv4Number(address) - ipv4Number(network.split("/")[0])) >>> 0;
    return [Math.floor(offset / size), Math.ceil(2 ** (32 - length) / size)];
  }

  #query() {
    const [first, blocks] = this.window ?? this.#extent();
    return String(new URLSearchParams({ cells: CELLS, first, count: blocks }));
  }

  async refresh() {
    if (!this.pool) return;
    const query = this.#query();
    const data = await this.load(query);
    if (query !== this.#query()) return; // zoomed meanwhile
    this.data = data;
    this.#sum();
    this.draw();
    this.#describe();
    this.#legend();
  }

  show(window) {
    this.window = window;
    this.cursor = this.described = null;
    byId("zoom-all").disabled = byId("zoom-out").disabled = window === null;
    return this.refresh().catch(() => {});
  }

  zoom(factor) {
    if (!this.data || !this.pool) return;
    const { first, end, cell_size: size } = this.data;
    const wanted = Math.max(SMALLEST, 2 ** Math.round(Math.log2((end - first) * factor)));
    const [lowest, blocks] = this.#extent();
    if (wanted >= blocks) { this.show(null); return; }
    if (wanted === end - first) return;
    const middle = this.cursor === null ? (first + end) / 2 : first + (this.cursor + 0.5) * size;
    const start = Math.floor((middle - wanted / 2) / wanted * 4) / 4 * wanted;
    this.show([Math.max(lowest, Math.min(lowest + blocks - wanted, Math.floor(start))), wanted]);
  }

  #sum() {
    const { data } = this;
    this.cells = new Map(data.cells);
    this.owned = data.owners.map(() => 0);
    for (const [, owners] of data.cells) {
      for (const [slot, state, blocks] of owners) if (state === CLAIMED || state === OURS) this.owned[slot] += blocks;
    }
    this.names = data.owners.map((owner) => owner.address ?? owner.node_id); // unique, unlike node names
    if (!this.names.includes(this.highlighted)) this.highlighted = null; // its legend button is gone
  }

  #colour(slot) {
    const isDark = document.documentElement.dataset.theme === "dark";
    if (this.data.owners[slot].self) return isDark ? "#2dd4bf" : "#0f766e";
    return `hsl(${hue(this.names[slot]).toFixed(0)} ${isDark ? "62% 62%" : "58% 48%"})`;
  }

  draw() {
    if (!this.data) return;
    const { data, canvas } = this;
    const total = Math.max(1, Math.ceil((data.end - data.first) / data.cell_size));
    const width = canvas.clientWidth || 600;
    let columns = 2 ** Math.ceil(Math.log2(Math.sqrt(total * 3.2)));
    columns = Math.min(columns, 2 ** Math.floor(Math.log2(width / 5)), total);
    const size = width / columns;
    const rows = Math.ceil(total / columns);
    const height = Math.min(size, 44);
    Object.assign(this, { columns, size, height, total });
    const ratio = window.devicePixelRatio || 1;
    canvas.style.height = `${rows * height}px`;
    canvas.width = Math.round(width * ratio);
    canvas.height = Math.round(rows * height * ratio);
    const context = canvas.getContext("2d");
    context.scale(ratio, ratio);
    const style = getComputedStyle(document.documentElement);
    const [free, line] = [style.getPropertyValue("--cell"), style.getPropertyValue("--text")];
    const gap = size > 9 ? 1.5 : size > 5 ? 1 : 0.5;
    const colours = data.owners.map((_, slot) => this.#colour(slot));
    for (let cell = 0; cell < total; cell++) {
      const x = (cell % columns) * size, y = Math.floor(cell / columns) * height;
      context.globalAlpha = 1;
      context.fillStyle = free;
      context.fillRect(x, y, size - gap, height - gap);
      this.#fill(context, this.cells.get(cell), colours, x, y, size - gap, height - gap);
    }
    context.globalAlpha = 1;
    if (this.cursor !== null) {
      context.strokeStyle = line;
      context.lineWidth = 2;
      context.strokeRect((this.cursor % columns) * size + 0.5, Math.floor(this.cursor / columns) * height + 0.5, size - gap - 1, height - gap - 1);
    }
    const base = ipv4Number(this.pool.network.split("/")[0]);
    const one = data.cell_size === 1 ? "one block per cell" : `${count(data.cell_size)} blocks per cell`;
    const from = ipv4(base + data.first * this.pool.block_size), to = ipv4(base + data.end * this.pool.block_size - 1);
    byId("map-window").textContent = `${from} – ${to}, ${one}`;
  }

  // Fills a cell from the left in proportion to each owner's blocks.
  #fill(context, owners, colours, x, y, width, height) {
    if (!owners) return;
    let left = x;
    for (const [slot, state, blocks] of owners) {
      const part = Math.max(blocks / this.data.cell_size * width, Math.min(2, width));
      const wide = Math.min(part, x + width - left);
      context.fillStyle = colours[slot];
      context.globalAlpha = this.highlighted !== null && this.names[slot] !== this.highlighted ? 0.15 : 1;
      if (state === OURS || state === CLAIMED) context.fillRect(left, y, wide, height);
      else if (state !== BLOCKED) {
        context.globalAlpha *= 0.55;
        context.fillRect(left, y + height * 0.35, wide, height * 0.3); // a bar marks a claim in progress
      }
      left += wide;
    }
  }

  #point(event) {
    const box = this.canvas.getBoundingClientRect();
    if (!this.size || !box.width) return;
    const column = Math.floor((event.clientX - box.left) / this.size), row = Math.floor((event.clientY - box.top) / this.height);
    const cell = row * this.columns + column;
    this.#move(column >= 0 && column < this.columns && cell >= 0 && cell < this.total ? cell : null);
  }

  #move(cell) {
    if (cell === this.cursor) return;
    this.cursor = cell;
    this.draw();
    if (cell === null) return;
    this.described = cell;
    this.#describe();
  }

  #describe() {
    setText("map-cell", this.described === null ? NOTHING_DESCRIBED : this.describe(this.described));
  }

  describe(cell) {
    const { data, pool } = this;
    const first = data.first + cell * data.cell_size;
    const end = Math.min(data.end, first + data.cell_size);
    const base = ipv4Number(pool.network.split("/")[0]);
    const blocks = end - first === 1 ? `block ${first}` : `blocks ${count(first)} to ${count(end - 1)}`;
    const range = `${ipv4(base + first * pool.block_size)} – ${ipv4(base + end * pool.block_size - 1)}`;
    const verbs = { [TENTATIVE]: "requested by", [CLAIMED]: "owned by", [CLAIMING]: "being claimed by", [OURS]: "owned by", [BLOCKED]: "never used," };
    let taken = 0;
    const owners = (this.cells.get(cell) ?? []).map(([slot, state, number]) => {
      taken += number;
      const who = data.owners[slot].self ? "this node" : plain(data.owners[slot].name ?? this.names[slot]);
      return `${end - first === 1 ? "" : count(number) + " "}${verbs[state]} ${/^0+$/.test(who) ? "an unknown node" : who}`;
    });
    if (end - first - taken > 0) owners.push(end - first === 1 ? "free" : `${count(end - first - taken)} free`);
    return `${range} (${blocks}): ${owners.join(", ")}`;
  }

  #key(event) {
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -this.columns, ArrowDown: this.columns }[event.key];
    if (step) this.#move(Math.max(0, Math.min(this.total - 1, (this.cursor ?? -step) + step)));
    else if (event.key === "+" || event.key === "Enter") this.zoom(0.25);
    else if (event.key === "-") this.zoom(4);
    else if (event.key === "Home") this.show(null);
    else return;
    event.preventDefault();
  }

  #legend() {
    const order = this.names.map((_, slot) => slot).filter((slot) => this.owned[slot]).sort((a, b) => this.data.owners[b].self - this.data.owners[a].self || this.owned[b] - this.owned[a]);
    const key = JSON.stringify([document.documentElement.dataset.theme, this.highlighted, order.map((slot) => [this.names[slot], this.data.owners[slot].name, this.owned[slot]])]);
    if (key === this.legendKey) return; // leave the focus where it is
    this.legendKey = key;
    const focused = document.activeElement?.dataset?.owner;
    byId("legend").replaceChildren(...order.slice(0, 200).map((slot) => {
      const name = this.names[slot];
      const swatch = element("i", { class: "swatch", "aria-hidden": "true" });
      swatch.style.background = this.#colour(slot);
      const who = this.data.owners[slot].self ? "this node" : plain(this.data.owners[slot].name ?? name);
      const button = element("button", { type: "button", "data-owner": name, "aria-pressed": String(this.highlighted === name), title: "Highlight this node's blocks" },
        swatch, element("span", { class: "mono" }, who), element("span", { class: "quiet num" }, count(this.owned[slot])));
      button.addEventListener("click", () => {
        this.highlighted = this.highlighted === name ? null : name;
        this.draw();
        this.#legend();
      });
      return element("li", {}, button);
    }));
    if (!order.length) byId("legend").append(element("li", { class: "quiet" }, "No blocks are claimed in this range."));
    if (focused) document.querySelector(`[data-owner="${CSS.escape(focused)}"]`)?.focus();
  }

  repaint() {
    this.draw();
    if (this.data) this.#legend();
  }
}
