// The block map: each cell shows one or more blocks, coloured by owner. Cells are drawn on a canvas and zooming requests
// a smaller window, so a /8 with four million blocks costs no more than a small pool.

import { count, ipv4Number, plain } from "./format.js";

export const CELLS = 4096;
export const SMALLEST = 64; // blocks in the closest view
const [TENTATIVE, CLAIMED, CLAIMING, OURS, BLOCKED] = [1, 2, 3, 4, 5];
const VERBS = { [TENTATIVE]: "requested by", [CLAIMED]: "owned by", [CLAIMING]: "being claimed by", [OURS]: "owned by", [BLOCKED]: "never used," };

const ipv4 = (number) => [24, 16, 8, 0].map((shift) => Math.floor(number / 2 ** shift) % 256).join(".");
const base = (network) => ipv4Number(network.split("/")[0]);
const isOwned = (state) => state === CLAIMED || state === OURS;

// Hashes an owner's address to a stable hue. The range from 145 to 200 degrees is reserved for this server.
function colourOf({ self }, id, isDark) {
  if (self) return isDark ? "#2dd4bf" : "#0f766e";
  let sum = 2166136261;
  for (const char of id) sum = Math.imul(sum ^ char.codePointAt(0), 16777619) >>> 0;
  return `hsl(${((200 + (sum * 137.508) % 305) % 360).toFixed(0)} ${isDark ? "62% 62%" : "58% 48%"})`;
}

// A network as [first block, blocks]. Block indices count from the pool's prefix, modulo 2^32 addresses.
export function extentOf(pool, network) {
  const offset = (base(network) - base(pool.network)) >>> 0;
  return [Math.floor(offset / pool.block_size), Math.ceil(2 ** (32 - network.split("/")[1]) / pool.block_size)];
}

// The window that is `factor` times as large as that of `data`, around a cell or else around its middle.
export function zoomed({ first, end, cell_size: size }, [lowest, blocks], factor, cell) {
  const wanted = Math.max(SMALLEST, 2 ** Math.round(Math.log2((end - first) * factor)));
  if (wanted >= blocks) return [lowest, blocks];
  const middle = cell === null ? (first + end) / 2 : first + (cell + 0.5) * size;
  const start = Math.floor((middle - wanted / 2) / wanted * 4) / 4 * wanted;
  return [Math.max(lowest, Math.min(lowest + blocks - wanted, Math.floor(start))), wanted];
}

export class BlockMap {
  // data: a response of /map
  constructor(data, pool, isDark) {
    Object.assign(this, { data, pool, cells: new Map(data.cells) });
    this.total = Math.max(1, Math.ceil((data.end - data.first) / data.cell_size));
    this.owners = data.owners.map((owner) => {
      const id = owner.address ?? owner.node_id; // unique, unlike names
      const title = owner.self ? "this server" : /^0+$/.test(id) ? "an unknown server" : plain(owner.name ?? id);
      return { id, title, self: owner.self, colour: colourOf(owner, id, isDark), blocks: 0 };
    });
    for (const [, owners] of data.cells) {
      for (const [slot, state, blocks] of owners) if (isOwned(state)) this.owners[slot].blocks += blocks;
    }
  }

  #range(first, end) {
    const address = (block) => base(this.pool.network) + block * this.pool.block_size;
    return `${ipv4(address(first))} – ${ipv4(address(end) - 1)}`;
  }

  get window() {
    const { first, end, cell_size: size } = this.data;
    return `${this.#range(first, end)}, ${size === 1 ? "one block" : `${count(size)} blocks`} per cell`;
  }

  describe(cell) {
    const first = this.data.first + cell * this.data.cell_size;
    const end = Math.min(this.data.end, first + this.data.cell_size);
    const number = (blocks) => (end - first === 1 ? "" : `${count(blocks)} `);
    const owners = this.cells.get(cell) ?? [];
    const parts = owners.map(([slot, state, blocks]) => `${number(blocks)}${VERBS[state]} ${this.owners[slot].title}`);
    const free = owners.reduce((rest, [, , blocks]) => rest - blocks, end - first);
    if (free > 0) parts.push(`${number(free)}free`);
    const blocks = end - first === 1 ? `block ${first}` : `blocks ${count(first)} to ${count(end - 1)}`;
    return `${this.#range(first, end)} (${blocks}): ${parts.join(", ")}`;
  }

  layout(canvas) {
    const width = canvas.clientWidth || 600;
    const wanted = 2 ** Math.ceil(Math.log2(Math.sqrt(this.total * 3.2)));
    const columns = Math.min(wanted, 2 ** Math.floor(Math.log2(width / 5)), this.total);
    return { columns, rows: Math.ceil(this.total / columns), size: width / columns, height: Math.min(width / columns, 44) };
  }

  cellAt(canvas, x, y) {
    const { columns, size, height } = this.layout(canvas);
    const cell = Math.floor(y / height) * columns + Math.min(columns - 1, Math.floor(x / size));
    return cell >= 0 && cell < this.total ? cell : null;
  }

  draw(canvas, cursor, highlighted) {
    const { columns, rows, size, height } = this.layout(canvas);
    const ratio = window.devicePixelRatio || 1;
    canvas.width = Math.round(columns * size * ratio);
    canvas.height = Math.round(rows * height * ratio);
    const context = canvas.getContext("2d");
    context.scale(ratio, ratio);
    const style = getComputedStyle(document.documentElement);
    const [free, line] = [style.getPropertyValue("--cell"), style.getPropertyValue("--text")];
    const gap = size > 9 ? 1.5 : size > 5 ? 1 : 0.5;
    const box = (cell) => [(cell % columns) * size, Math.floor(cell / columns) * height, size - gap, height - gap];
    for (let cell = 0; cell < this.total; cell++) {
      context.globalAlpha = 1;
      context.fillStyle = free;
      context.fillRect(...box(cell));
      this.#fill(context, cell, highlighted, ...box(cell));
    }
    if (cursor !== null) Object.assign(context, { globalAlpha: 1, strokeStyle: line, lineWidth: 2 }).strokeRect(...box(cursor));
  }

  // Fills a cell from the left in proportion to each owner's blocks.
  #fill(context, cell, highlighted, x, y, width, height) {
    let left = x;
    for (const [slot, state, blocks] of this.cells.get(cell) ?? []) {
      const wide = Math.min(Math.max(blocks / this.data.cell_size * width, Math.min(2, width)), x + width - left);
      context.fillStyle = this.owners[slot].colour;
      context.globalAlpha = highlighted !== null && this.owners[slot].id !== highlighted ? 0.15 : 1;
      if (isOwned(state)) context.fillRect(left, y, wide, height);
      else if (state !== BLOCKED) {
        context.globalAlpha *= 0.55;
        context.fillRect(left, y + height * 0.35, wide, height * 0.3); // a bar marks a claim in progress
      }
      left += wide;
    }
  }
}
