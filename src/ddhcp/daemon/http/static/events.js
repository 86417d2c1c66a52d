// Follows the server-sent event stream.

import { get, read } from "./api.js";
import { refresh, refreshFrequent } from "./data.js";
import { shared } from "./view.js";

const MAX_EVENTS = 300;
const RECONNECT_MS = 2000;
const CHANGES_PAGES = /lease|address|block|client|peer|learning|decline/;
const CHANGES_SETTINGS = /config|reload/;

export const events = shared([]); // newest first

// EventSource cannot send a token, so the stream is read with fetch().
export async function followEvents() {
  for (;;) {
    try {
      const stream = await read("events/stream");
      get(`events?limit=${MAX_EVENTS}`).then((answer) => add(answer.events, answer.instance), console.warn);
      for await (const message of messages(stream)) {
        const [, instance, data] = message.match(/^id: (\w+)-\d+\ndata: (.*)$/s) ?? [];
        if (!data) continue;
        const event = JSON.parse(data);
        add([event], instance);
        if (CHANGES_SETTINGS.test(event.event)) refresh(false);
        else if (CHANGES_PAGES.test(event.event)) refreshFrequent();
      }
    } catch (error) {
      console.warn(error);
    }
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

function add(received, instance) {
  const named = received.map((event) => ({ ...event, id: `${instance}-${event.seq}` }));
  const unique = new Map([...events.get(), ...named].map((event) => [event.id, event]));
  events.set([...unique.values()].sort((a, b) => b.time - a.time || b.seq - a.seq).slice(0, MAX_EVENTS));
}
