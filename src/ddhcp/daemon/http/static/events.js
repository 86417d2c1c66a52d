// The event log, fed by the server-sent event stream.

import { API, get } from "./api.js";
import { byId, element, setPill, setText } from "./dom.js";
import { plain, shortList } from "./format.js";

const MAX_EVENTS = 300;
const RECONNECT_MS = 2000;

const seen = new Set();
let pending = [];
let isPaused = false;

// Calls onConnect() after each (re)connection and onEvent(name) for each live event.
export function followEvents(onConnect, onEvent) {
  const source = new EventSource(`${API}events/stream`);
  source.onopen = () => {
    setPill("link", "ok", "live");
    get("events?limit=100").then(({ events, instance }) => add(events, instance), console.warn);
    onConnect();
  };
  source.onmessage = (message) => {
    const event = JSON.parse(message.data);
    add([event], message.lastEventId.split("-")[0]);
    onEvent(event.event);
  };
  source.onerror = () => {
    setPill("link", "failing", "reconnecting");
    if (source.readyState === EventSource.CLOSED) setTimeout(followEvents, RECONNECT_MS, onConnect, onEvent);
  };
}

function add(events, instance) {
  for (const event of events) {
    const id = `${instance}-${event.seq}`;
    if (!seen.has(id)) pending.push(event);
    seen.add(id);
    if (seen.size > MAX_EVENTS) seen.delete(seen.values().next().value);
  }
  pending = pending.slice(-MAX_EVENTS);
  render();
}

function render() {
  setText("pause", isPaused ? `Resume (${pending.length})` : "Pause");
  if (isPaused) return;
  const list = byId("events");
  list.prepend(...pending.splice(0).map(eventLine).reverse());
  while (list.children.length > MAX_EVENTS) list.lastElementChild.remove();
  byId("events-empty").hidden = list.children.length > 0;
}

function eventLine(event) {
  const at = new Date(event.time * 1000);
  const date = at.toDateString() === new Date().toDateString() ? "" : `${at.toLocaleDateString("en-CA")} `;
  const fields = Object.entries(event.fields).map(([name, value]) => `${name} ${shortList([value ?? "–"].flat())}`);
  return element("li", { "data-level": event.level },
    element("time", { datetime: at.toISOString() }, date + at.toLocaleTimeString("en-GB")),
    element("strong", {}, plain(event.event)),
    element("span", { class: "fields" }, plain(fields.join(" · "))));
}

byId("pause").addEventListener("click", ({ target }) => {
  isPaused = !isPaused;
  target.setAttribute("aria-pressed", String(isPaused));
  render();
});
byId("only-warnings").addEventListener("change", ({ target }) => {
  byId("events").classList.toggle("warnings-only", target.checked);
});
