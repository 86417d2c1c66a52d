// Shows the difference that a change makes to the shared configuration.

import { element } from "./dom.js";
import { count, plain } from "./format.js";

const MAX_SHOWN = 200;

export function totals({ counts }) {
  const parts = Object.entries(counts).filter(([, number]) => number).map(([what, number]) => `${count(number)} ${what}`);
  return parts.join(", ") || "No changes";
}

export function difference({ changes, changes_left_out: leftOut }) {
  const line = (sign, key, value) =>
    value === null ? [] : [element("li", { "data-sign": sign }, `${sign} ${plain(key)} = ${plain(value)}`)];
  const shown = changes.slice(0, MAX_SHOWN);
  const more = changes.length - shown.length + leftOut;
  return element("ul", { class: "difference mono" },
    ...shown.flatMap(({ key, before, after }) => [...line("−", key, before), ...line("+", key, after)]),
    more ? element("li", {}, `… and ${count(more)} more`) : "");
}
