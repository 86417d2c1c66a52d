// The lease history: who had an address, or which addresses a device had.

import { get, SLOW_TIMEOUT_MS } from "./api.js";
import { openForm } from "./change.js";
import { byId, clipped, element, renderList, setNote } from "./dom.js";
import { count, dateAndTime, duration, plain, shortList } from "./format.js";

const MAX_SHOWN = 200;

let latestRequest = 0;

export function showHistory(subject) {
  byId("why").close();
  byId("history-subject").value = subject;
  byId("history-at").value = "";
  byId("history-form").scrollIntoView({ block: "center" });
  search();
}

async function search() {
  const request = ++latestRequest;
  const subject = encodeURIComponent(byId("history-subject").value.trim());
  const at = byId("history-at").value;
  const query = at ? `?at=${Math.floor(new Date(at) / 1000)}` : "";
  render([], "Loading…");
  try {
    const answer = await get(`past/${subject}${query}`, SLOW_TIMEOUT_MS);
    const history = [...answer.history, ...answer.history6].toSorted((a, b) => b.began_at - a.began_at);
    if (request === latestRequest) render(history, note({ ...answer, history }));
  } catch (error) {
    if (request === latestRequest) render([], plain(error.message));
  }
}

function note({ history, silent, kept_s: kept }) {
  return [
    history.length ? "" : "No lease found.",
    history.length > MAX_SHOWN ? `Showing ${MAX_SHOWN} of ${count(history.length)}; enter a time to narrow it.` : "",
    kept ? `Leases are kept for ${duration(kept)}.` : "The history is off on this node; turn it on under Retention.",
    silent.length ? `No answer from ${plain(shortList(silent))}.` : "",
  ].join(" ").trim();
}

function render(rows, text) {
  renderList("history", rows.slice(0, MAX_SHOWN), historyRow);
  setNote("history-note", text);
}

function historyRow(row) {
  const end = row.ended_at ? `to ${dateAndTime(row.ended_at)}` : `last renewed ${dateAndTime(row.heard_at)}`;
  const port = [row.remote_id, row.circuit_id].filter(Boolean).join(" ");
  const place = [row.node && `node ${row.node}`, port && `port ${port}`].filter(Boolean).join(", ");
  return element("li", {},
    clipped("p", [row.address, row.mac, row.hostname, row.duid].filter(Boolean).join(" · ")),
    element("p", { class: "quiet" }, plain([`${dateAndTime(row.began_at)}, ${end}`, place].filter(Boolean).join(" · "))));
}

byId("history-form").addEventListener("submit", (event) => {
  event.preventDefault();
  search();
});
byId("history-retention").addEventListener("click", () => openForm({
  title: "Keep a lease history",
  help: "All nodes record which device had which address; that is personal data. Older entries are deleted, "
    + "and 0 turns the history off and deletes all of it.",
  fields: [{ label: "Keep for", name: "history", placeholder: "30d", required: true }],
  action: "Save",
  done: "Retention saved.",
  request: (values) => ({ method: "PATCH", path: "config", body: { values } }),
}));
