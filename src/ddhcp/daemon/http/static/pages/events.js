// This server's live log.

import { events } from "../events.js";
import { plain, shortList } from "../format.js";
import { Empty, Head, Panel } from "../parts.js";
import { setQuery } from "../route.js";
import { html, useState } from "../view.js";
import { TABS } from "./servers.js";

function Line({ id, time, level, event, fields }) {
  const at = new Date(time * 1000);
  const date = at.toDateString() === new Date().toDateString() ? "" : `${at.toLocaleDateString("en-CA")} `;
  const details = Object.entries(fields).map(([name, value]) => html`
    <span><span class="quiet">${plain(name)}</span> ${plain(shortList([value ?? "–"].flat()))}</span>`);
  return html`
    <li key=${id} data-level=${level}>
      <time class="quiet" datetime=${at.toISOString()}>${date}${at.toLocaleTimeString("en-GB")}</time>
      <strong>${plain(event)}</strong>
      <p>${details}</p>
    </li>`;
}

export function Events({ query: { warnings } }) {
  const live = events.use();
  const [paused, setPaused] = useState(null);
  const shown = (paused ?? live).filter(({ level }) => !warnings || level !== "info");
  return html`
    <${Head} title="Events" tabs=${TABS}>
      <label>
        <input type="checkbox" checked=${Boolean(warnings)} onChange=${({ target }) => setQuery({ warnings: target.checked })} /> Warnings only
      </label>
      <button type="button" onClick=${() => setPaused(paused ? null : live)}>${paused ? "Resume" : "Pause"}</button>
    <//>
    <${Panel}>${shown.length ? html`<ol id="events" class="entries">${shown.map(Line)}</ol>` : html`<${Empty}>No events.<//>`}<//>`;
}
