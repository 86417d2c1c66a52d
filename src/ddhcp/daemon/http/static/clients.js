// The client table, with search, subnet filter and sorting.

import { get, SLOW_TIMEOUT_MS } from "./api.js";
import { button, byId, clipped, element, renderList, setNote, setText } from "./dom.js";
import { explain } from "./explain.js";
import { count, duration, nodeName, plain, plural, shortList } from "./format.js";
import { isDenied, reserveWithOneClick } from "./reservations.js";

const PAGE = 100;
const MAX_PER_REQUEST = 1000;
const MAX_ROWS = 2000;
const DEBOUNCE_MS = 200;
const MISSING = {
  silent: "is not responding",
  private: "does not share its clients",
  classic: "runs ddhcpd",
  older: "runs an older version",
  endless: "did not finish its list",
};

let query = { search: "", subnet: "", ended: "false", family: "all", sort: "address", descending: false };
let wantedRows = PAGE;
let previous = null; // fingerprints of the rows shown, to highlight changes
let lastRequested = 0;
let lastShown = 0;

// Shows what this node knows already: the peers' leases and the total can take seconds on a large swarm.
export async function showFirstClients() {
  const requestedQuery = query;
  const request = ++lastRequested;
  const page = await get(`clients?${new URLSearchParams({ ...query, quick: true, limit: PAGE })}`).catch(console.warn);
  if (!page?.clients.length || requestedQuery !== query || request < lastShown) return;
  renderRows(page.clients);
  setText("leases-total", "…");
  setNote("leases-empty", "");
}

function renderRows(rows) {
  byId("columns").classList.toggle("ipv6", rows.some((row) => row.duid));
  renderList("leases", rows.map((row) => ({ ...row, denied: isDenied(row.mac) })), clientRow);
}

export async function refreshClients() {
  const requestedQuery = query;
  const request = ++lastRequested;
  const rows = [];
  let page;
  try {
    do {
      const paging = { skip: rows.length, limit: Math.min(MAX_PER_REQUEST, wantedRows - rows.length) };
      page = await get(`clients?${new URLSearchParams({ ...requestedQuery, ...paging })}`, SLOW_TIMEOUT_MS);
      rows.push(...page.clients);
    } while (page.clients.length && rows.length < Math.min(page.total, wantedRows));
  } catch (error) {
    setText("missing", `Cannot load clients: ${plain(error.message)}`);
    return;
  }
  if (requestedQuery !== query || request < lastShown) return;
  lastShown = request;
  render(rows, page);
}

const fingerprint = (row) => [row.address, row.mac, row.duid, row.state, row.node, row.reserved].join();

function render(rows, { total, nodes }) {
  renderRows(rows);
  previous = new Set(rows.map(fingerprint));
  setText("leases-total", count(total));
  byId("more").hidden = rows.length >= Math.min(total, MAX_ROWS);
  let note = total > MAX_ROWS && rows.length >= MAX_ROWS ? "Search or filter to find the other clients." : "";
  const kind = query.ended === "true" ? "ended" : "current";
  if (!rows.length) note = query.search || query.subnet ? `No client matches among the ${kind} leases.` : `No ${kind} leases.`;
  setNote("leases-empty", note);
  const gaps = nodes.missing.map((node) => `${nodeName(node)} ${MISSING[node.why] ?? node.why}`);
  if (nodes.waiting) gaps.push(`${plural(nodes.waiting, "node")} still answering`);
  if (nodes.too_many_clients) gaps.unshift("the swarm has more clients than one node can list");
  setText("missing", gaps.length ? `The list may be incomplete: ${shortList(gaps)}.` : "");
}

const detailsButton = (subject) => button(subject, () => explain(subject), { class: "plain mono", title: "Details" });

function reserveButton(row) {
  const title = row.reserved ? `Edit reservation of ${row.address}` : `Reserve ${row.address}`;
  const attributes = { class: "plain pin wide", title, "aria-label": title, "data-reserved": row.reserved };
  return button(row.reserved ? "★" : "☆", () => reserveWithOneClick(row), attributes);
}

function expiryCell({ state, expires_in_s: seconds }) {
  if (state !== "leased" && seconds >= 0) return clipped("td", "–", "num");
  const title = new Date(Date.now() + 1000 * seconds).toLocaleString();
  return element("td", { class: "num expiry", title }, seconds < 0 ? `${duration(-seconds)} ago` : duration(seconds));
}

function clientRow(row) {
  const state = row.denied ? "denied" : row.state;
  return element("tr", { "data-state": state, class: previous && !previous.has(fingerprint(row)) && "fresh" },
    element("td", { class: row.duid && "ipv6" }, reserveButton(row), detailsButton(row.address)),
    row.hostname ? clipped("td", row.hostname) : clipped("td", row.mac ?? row.duid, "mono quiet"),
    clipped("td", row.maker, "widest"),
    element("td", { class: "wide" }, detailsButton(row.mac ?? row.duid)),
    clipped("td", row.node),
    clipped("td", duration(row.there_s), "num widest"),
    clipped("td", duration(row.heard_ago_s), "num widest"),
    expiryCell(row),
    element("td", { class: "wide" }, element("span", { class: "tag", "data-state": state }, state)));
}

function setQuery(changes, rows = PAGE) {
  query = { ...query, ...changes };
  wantedRows = rows;
  previous = null;
  showSortOrder();
  setText("missing", "Loading…");
  if (rows === PAGE && !query.search && query.sort === "address" && !query.descending) showFirstClients();
  refreshClients();
}

function showSortOrder() {
  for (const head of byId("columns").children) {
    if (head.dataset.sort === query.sort) head.setAttribute("aria-sort", query.descending ? "descending" : "ascending");
    else head.removeAttribute("aria-sort");
  }
}

for (const head of byId("columns").children) {
  const { sort } = head.dataset;
  const onClick = () => setQuery({ sort, descending: sort === query.sort && !query.descending }, wantedRows);
  head.replaceChildren(button(head.textContent, onClick, { class: "plain sort" }));
}
showSortOrder();

let debounce = 0;
byId("search").addEventListener("input", ({ target }) => {
  clearTimeout(debounce);
  debounce = setTimeout(() => setQuery({ search: target.value.trim() }), DEBOUNCE_MS);
});
byId("subnet-filter").addEventListener("change", ({ target }) => setQuery({ subnet: target.value }));
byId("ended-filter").addEventListener("change", ({ target }) => setQuery({ ended: target.value }));
byId("more").addEventListener("click", () => setQuery({}, Math.min(MAX_ROWS, wantedRows + PAGE)));
