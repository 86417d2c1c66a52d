// Shows a roam in the picture: the device glides to its new tile, and an arrow marks the way.

import { html, useLayoutEffect, useRef, useState } from "../view.js";

const GLIDE = { duration: 1100, easing: "cubic-bezier(.5, 0, .2, 1)" };
const RISE = 46; // pixels by which the arrow's control points lie above its ends
const CAPTION_HALF = 190; // half of the caption's greatest width in mesh.css

// Offsets ignore scrolling and running animations.
function placeOf(element) {
  const tile = element.closest(".tile");
  return { element, x: element.offsetLeft, y: element.offsetTop, tileX: tile.offsetLeft, tileY: tile.offsetTop };
}

// A device that stays at its node keeps its element. If its whole tile shifts, a glide would look like a roam.
function glide(before, { element, x, y, tileX, tileY }) {
  const hasTileShifted = before.element === element && (before.tileX !== tileX || before.tileY !== tileY);
  if (hasTileShifted || (before.x === x && before.y === y)) return;
  element.animate({ translate: [`${before.x - x}px ${before.y - y}px`, "0 0"] }, GLIDE);
}

// Animates each [data-device] in `picture` from its former place. The keyboard's focus goes along.
export function useGlide(picture) {
  const last = useRef({});
  const focused = document.activeElement?.closest("[data-device]")?.dataset.device;
  useLayoutEffect(() => {
    const width = picture.current.offsetWidth;
    const mayGlide = width === last.current.width && !matchMedia("(prefers-reduced-motion: reduce)").matches;
    const places = new Map([...picture.current.querySelectorAll("[data-device]")].map((element) => [element.dataset.device, placeOf(element)]));
    for (const [id, place] of mayGlide ? places : []) {
      if (last.current.places.has(id)) glide(last.current.places.get(id), place);
      else place.element.animate({ opacity: [0, 1] }, GLIDE);
    }
    places.get(focused)?.element.querySelector("a")?.focus({ preventScroll: true });
    last.current = { width, places };
  });
}

function topOfTile(picture, node) {
  const tile = picture.querySelector(`[data-node="${CSS.escape(node.address)}"]`);
  return tile && { x: tile.offsetLeft + tile.offsetWidth / 2, y: tile.offsetTop, isInFirstRow: tile.offsetTop === tile.parentNode.offsetTop };
}

// The arrow of a `move`. Only the first row has room for the `caption` above it. `tiles`: what decides the layout.
export function Trail({ move, tiles, caption }) {
  const layer = useRef();
  const [{ from, to, width }, setEnds] = useState({});
  useLayoutEffect(() => {
    const picture = layer.current.parentNode;
    const measure = () => setEnds({ from: topOfTile(picture, move.from), to: topOfTile(picture, move.to), width: picture.offsetWidth });
    const observer = new ResizeObserver(measure);
    observer.observe(picture);
    return () => observer.disconnect();
  }, [tiles]);
  const margin = Math.min(CAPTION_HALF, width / 2);
  return html`
    <div class="trail" ref=${layer} aria-hidden="true">
      ${from && to && html`<${Arrow} from=${from} to=${to} />`}
      ${from?.isInFirstRow && to?.isInFirstRow && html`
        <p style=${{ left: `${Math.max(margin, Math.min(width - margin, (from.x + to.x) / 2))}px` }}>
          <strong class="clip">${move.name}</strong><span class="clip">${caption}</span>
        </p>`}
    </div>`;
}

function Arrow({ from, to }) {
  const lean = (to.x - from.x) / 8;
  const curve = `M${from.x} ${from.y}C${from.x + lean} ${from.y - RISE} ${to.x - lean} ${to.y - RISE} ${to.x} ${to.y - 3}`;
  return html`
    <svg>
      <marker id="arrowhead" viewBox="0 0 10 10" refX="7" refY="5" markerWidth="5" markerHeight="5" orient="auto"><path d="M0 0l10 5-10 5z" /></marker>
      <circle cx=${from.x} cy=${from.y} r="4" />
      <path class="way" d=${curve} marker-end="url(#arrowhead)" />
    </svg>`;
}
