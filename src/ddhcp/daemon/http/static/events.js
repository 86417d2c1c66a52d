// The event log, fed by the server-sent event stream.

import { get, read } from "./api.js";
import { byId, element, setPill, setText } from "./dom.js";
import { plain, shortList } from "./format.js";

const MAX_EVENTS = 300;
const RECONNECT_MS = 2000;

const seen = new Set();
let pending = [];
let isPaused = false;

// Calls onConnect() after each (re)connection and onEvent(name) for each live event.
// EventSource cannot send a token, so the stream is read with fetch().
export async function followEvents(onConnect, onEvent) {
  for (;;) {
    try {
      const stream = await read("events/stream");
      setPill("link", "ok", "live");
      get(`events?limit=${MAX_EVENTS}`).then(({ events, instance }) => add(events, instance), console.warn);
      onConnect();
      for await (const message of messages(stream)) {
        const [, instance, data] = message.match(/^id: (\w+)-\d+\ndata: (.*)$/s) ?? [];
        if (!data) continue;
        const event = JSON.parse(data);
        add([event], instance);
        onEvent(event.event);
      }
    } catch (error) {
      console.warn(error);
    }
    setPill("link", "failing", "reconnecting");
    await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
  }
}

async function* messages(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const parts = (rest + chunk.value).split("\n\n");
    rest = parts.pop();
    yield* parts;
  }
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
