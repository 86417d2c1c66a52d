// The details dialog: how an address or client is served, and the actions on it.

import { get, SLOW_TIMEOUT_MS } from "./api.js";
import { openForm } from "./change.js";
import { button, byId, element, setText } from "./dom.js";
import { duration, plain } from "./format.js";
import { showHistory } from "./history.js";
import { allow, deny, isDenied, reserve } from "./reservations.js";

let latestRequest = 0;

export async function explain(subject) {
  const request = ++latestRequest;
  setText("why-title", plain(subject));
  render({ because: ["Loading…"] });
  byId("why").showModal();
  const explanation = await get(`explain/${encodeURIComponent(subject)}`, SLOW_TIMEOUT_MS)
    .catch((error) => ({ because: [error.message] }));
  if (request === latestRequest) render(explanation, subject);
}

function render({ because, decisions = [], decisions6 = [], clients = [], clients6 = [], lease, mac }, subject) {
  const recent = [...decisions, ...decisions6].toReversed().toSorted((a, b) => a.ago_s - b.ago_s);
  byId("why-list").replaceChildren(...because.map((line) => element("li", {}, plain(line))));
  byId("past-list").replaceChildren(...recent.map(decisionLine));
  byId("past").hidden = !recent.length;
  const active = [lease, ...clients].find((row) => row?.state === "leased");
  const device = active ?? clients6.find((row) => row.state === "leased") ?? { mac };
  const actions = subject ? [button("History", () => showHistory(subject))] : [];
  if (device.mac || device.duid) actions.push(button(device.reserved ? "Edit reservation" : "Reserve", () => reserve(device)));
  if (device.mac) {
    actions.push(isDenied(device.mac) ? button("Allow", () => allow(device.mac)) : button("Deny", () => deny(device.mac)));
  }
  if (active) actions.push(button("Release", () => release(active)));
  for (const row of clients6.filter(({ state }) => state === "leased")) {
    actions.push(button(`Release ${row.address}`, () => release(row)));
  }
  byId("client-actions").replaceChildren(...actions);
}

function decisionLine(row) {
  const repeats = row.times > 1 ? ` (${row.times} times)` : "";
  const address = row.address ? ` for ${row.address}` : "";
  return element("li", {},
    element("span", { class: "quiet" }, `${duration(row.ago_s)} ago `),
    element("span", { class: "mono" }, plain(row.mac ?? row.duid)),
    ` ${row.message}${address} ${row.outcome}${repeats}${row.why ? `: ${row.why}` : ""}`);
}

function release(lease) {
  // Naming the holder protects another client that got the address while the dialog was open.
  const holder = new URLSearchParams(lease.duid ? { duid: lease.duid } : { mac: lease.mac, client_id: lease.client_id ?? "" });
  openForm({
    title: `Release ${lease.address}`,
    help: `${plain(lease.hostname || lease.mac || lease.duid)} is not notified, and may use the address until it next renews.`,
    action: "Release",
    isDestructive: true,
    done: `${lease.address} released.`,
    request: () => ({ method: "DELETE", path: `leases/${lease.address}?${holder}` }),
  });
}

byId("why-form").addEventListener("submit", (event) => {
  event.preventDefault();
  const subject = byId("subject").value.trim();
  if (subject) explain(subject);
});
