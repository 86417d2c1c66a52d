// Small line charts of the last hour.

import { count } from "./format.js";
import { html } from "./view.js";

export const figureText = (value) => count(Number(value.toFixed(value >= 100 ? 0 : 1)));

// Each point is [time, value]; a null value is a gap.
export function Sparkline({ points, label }) {
  const known = points.filter(([, value]) => value !== null);
  if (known.length < 2) return html`<p class="spark quiet small">Collecting data…</p>`;
  const values = known.map(([, value]) => value);
  const high = Math.max(...values, 1);
  const [from, to] = [known[0][0], known.at(-1)[0]];
  const place = ([time, value]) => `${((time - from) / (to - from || 1) * 100).toFixed(2)} ${(36 - value / high * 34).toFixed(2)}`;
  const line = `M${known.map(place).join("L")}`;
  const minutes = Math.max(1, Math.round((to - from) / 60));
  return html`
    <svg class="spark" viewBox="0 0 100 38" preserveAspectRatio="none" role="img" aria-label=${label}>
      <path class="area" d=${`${line}L100 38L0 38Z`} /><path d=${line} />
    </svg>
    <p class="quiet small">${figureText(Math.min(...values))} to ${figureText(Math.max(...values))} in the last ${minutes} min</p>`;
}
