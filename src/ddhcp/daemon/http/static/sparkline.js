// Small line charts of the last hour.

import { element } from "./dom.js";
import { round } from "./format.js";

const SVG = "http://www.w3.org/2000/svg";

// Each point is [time, value]; a null value is a gap.
export function sparkline(target, points, label) {
  const known = points.filter(([, value]) => value !== null);
  if (known.length < 2) {
    target.replaceChildren(element("p", { class: "spark-none" }, "Collecting data…"));
    return;
  }
  const values = known.map(([, value]) => value);
  const low = Math.min(0, ...values), high = Math.max(...values, low + 1);
  const from = known[0][0], to = known.at(-1)[0];
  const place = ([time, value]) => `${((time - from) / (to - from || 1) * 100).toFixed(2)} ${(36 - (value - low) / (high - low) * 34).toFixed(2)}`;
  const line = "M" + known.map(place).join("L");
  const chart = document.createElementNS(SVG, "svg");
  chart.setAttribute("viewBox", "0 0 100 38");
  chart.setAttribute("preserveAspectRatio", "none");
  chart.setAttribute("class", "spark");
  chart.setAttribute("role", "img");
  const minutes = Math.max(1, Math.round((to - from) / 60));
  chart.setAttribute("aria-label", `${label}: between ${round(Math.min(...values))} and ${round(Math.max(...values))} in the last ${minutes} minutes, now ${round(values.at(-1))}`);
  for (const [kind, path] of [["area", `${line}L100 38L0 38Z`], ["line", line]]) {
    const shape = document.createElementNS(SVG, "path");
    shape.setAttribute("d", path);
    shape.setAttribute("class", kind);
    chart.append(shape);
  }
  target.replaceChildren(chart);
}
