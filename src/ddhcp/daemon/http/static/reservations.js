// The reservation list, the deny list, and their forms.

import { get } from "./api.js";
import { openForm, submitForm } from "./change.js";
import { button, byId, clipped, element, renderList, setNote, setText } from "./dom.js";
import { count, ipv4Number, plain } from "./format.js";
import { hasWriteToken } from "./token.js";

const MAX_SHOWN = 200;
const PAGE = 500; // DHCP clients wait while the daemon writes one
const SEARCHED = ["name", "hostname", "device_name", "address", "mac"];
const MAC_FIELD = { label: "MAC address", name: "mac", required: true, placeholder: "02:00:5e:10:00:01" };
const HOST_NAME = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/i;

let reservations = [];
let denied = [];
let isPartial = false; // further pages are loading
let latestRequest = 0;

export const isDenied = (mac) => denied.some((row) => row.mac === mac);

// Shows as many as fit the panel: the whole list can take many requests.
export async function showFirstReservations() {
  const page = await get(`reservations?limit=${MAX_SHOWN}`).catch(console.warn);
  if (page && !latestRequest) show([page]);
}

export async function refreshReservations() {
  const request = ++latestRequest;
  const pages = [];
  for (let skip = 0; skip !== null; skip = pages.at(-1).next) {
    pages.push(await get(`reservations?skip=${skip}&limit=${PAGE}`));
    if (request !== latestRequest) return;
    if (!reservations.length || pages.at(-1).next === null) show(pages);
  }
}

function show(pages) {
  isPartial = pages.at(-1).next !== null;
  const all = (key) => pages.flatMap((page) => page[key]);
  const shared = all("shared").map((row) => ({ ...row, shared: true }));
  const sharedMacs = new Set(shared.map((row) => row.mac));
  const others = all("hosts")
    .filter((host) => !(host.shared && host.macs.some((mac) => sharedMacs.has(mac))))
    .map((host) => (host.shared && !host.macs.length && host.duids?.length === 1
      ? { ...host, mac: host.duids[0], name: host.hostname }
      : { ...host, mac: (host.macs.length ? host.macs : host.duids ?? []).join(", ") || null, isReadOnly: true }));
  const withOrder = (row) => ({ ...row, order: ipv4Number((kindOf(row.address) === "ipv4" && row.address) || "255.255.255.255") });
  reservations = [...shared, ...others].flatMap(byAddress).map(withOrder).sort((a, b) => a.order - b.order);
  denied = all("denied");
  render();
}

const kindOf = (address) => (address?.includes("/") ? "prefix" : address?.includes(":") ? "ipv6" : "ipv4");
const isDuid = (device) => device.length > MAC_FIELD.placeholder.length;

// A host has a row for each of its IPv4 address, IPv6 address and prefix, as each is edited by itself.
function byAddress(host) {
  const addresses = [host.address, host.address6, host.prefix].filter(Boolean);
  return addresses.length ? addresses.map((address) => ({ ...host, address })) : [host];
}

function render() {
  renderMatches("reservations", reservations, reservationRow, "No reservations.");
  renderMatches("denied", denied, deniedRow, "No devices are denied.");
}

function renderMatches(id, rows, renderRow, emptyText) {
  const normalise = (text) => (text ?? "").trim().toLowerCase().replace(/[:-]/g, "");
  const search = normalise(byId(`${id}-search`).value);
  const matches = !search ? rows : rows.filter((row) => SEARCHED.some((key) => normalise(row[key]).includes(search)));
  renderList(id, matches.slice(0, MAX_SHOWN), renderRow);
  setText(`${id}-total`, isPartial ? "…" : count(matches.length));
  let note = matches.length > MAX_SHOWN ? `Showing the first ${MAX_SHOWN}. Search to find the others.` : "";
  if (!matches.length) note = rows.length ? "No entry matches the search." : emptyText;
  setNote(`${id}-empty`, note);
}

function origin({ shared }) {
  const title = shared ? "Change it with ddhcpctl config apply" : "Change it in this node's configuration file";
  return element("span", { class: "quiet", title }, shared ? "shared config" : "local file");
}

function reservationRow(row) {
  const subject = kindOf(row.address) === "ipv4" ? row.mac : row.address;
  const action = (text, open) => button(text, () => open(row), { "aria-label": `${text} reservation of ${subject}` });
  const tools = row.isReadOnly ? [origin(row)] : [action("Edit", editReservation), action("Remove", removeReservation)];
  return element("li", {},
    clipped("span", row.hostname || row.name || row.device_name),
    clipped("span", row.deny ? "denied" : row.address, "mono"),
    clipped("span", row.mac, "mono quiet"),
    element("div", { class: "tools" }, ...tools),
    row.why_not ? element("p", { class: "warning" }, `Ignored on this node: ${plain(row.why_not)}`) : "");
}

function deniedRow(row) {
  const label = [row.mac, row.name].filter(Boolean).join(" ");
  const tool = row.shared ? button("Allow", () => allow(row.mac), { "aria-label": `Allow ${row.mac}` }) : origin(row);
  return element("li", {}, clipped("span", label, "mono"), element("div", { class: "tools" }, tool));
}

function reservationForm(title, row, extraArguments = {}) {
  openForm({
    title,
    help: "Applies to all nodes. Enter an address or IPv6 prefix, a host name, or both. A DUID can stand for the MAC address.",
    fields: [
      { ...MAC_FIELD, value: row.mac },
      { label: "IP address", name: "address", value: row.address, required: kindOf(row.address) !== "ipv4" },
      { label: "Host name", name: "name", value: row.name },
    ],
    action: "Save",
    done: "Reservation saved.",
    request: ({ mac, address, name }) => ({
      method: "PUT",
      path: `hosts/${encodeURIComponent(mac)}`,
      body: { address: address || undefined, name: name || undefined, ...extraArguments },
    }),
  });
}

const editReservation = (row) =>
  reservationForm("Edit reservation", row, { replace: true, old_mac: isDuid(row.mac) ? undefined : row.mac });

// Opens the client's reservation, or a new one for its current address.
export function reserve({ mac: hardware, duid, address, hostname }) {
  const own = reservations.filter((row) => [hardware, duid].includes(row.mac) && !row.isReadOnly);
  const existing = own.find((row) => row.address && kindOf(row.address) === kindOf(address));
  const mac = hardware ?? duid;
  if (own.length) editReservation(existing ?? (address ? { ...own[0], address } : own[0]));
  else reservationForm("Add reservation", { mac, address, name: HOST_NAME.test(hostname ?? "") ? hostname : null });
}

// Once the token is known, reserves the address without confirmation. A client's own name is never adopted unreviewed.
export function reserveWithOneClick(client) {
  const isKnown = reservations.some((row) => row.mac && [client.mac, client.duid].includes(row.mac));
  const isImmediate = hasWriteToken() && !isPartial && !client.reserved && !isKnown;
  reserve(isImmediate ? { ...client, hostname: null } : client);
  if (isImmediate) submitForm();
}

function removeReservation({ mac, name, address }) {
  openForm({
    title: `Remove the reservation of ${plain(name || mac)}`,
    help: "Applies to all nodes. The device is then served like any other client.",
    action: "Remove",
    isDestructive: true,
    done: "Reservation removed.",
    request: () => ({ method: "DELETE", path: `hosts/${encodeURIComponent(mac)}?address=${address ?? ""}` }),
  });
}

export function deny(mac) {
  openForm({
    title: "Deny a device",
    help: "No node will grant or renew a lease for it. It can use its current address until that lease expires.",
    fields: [{ ...MAC_FIELD, value: mac }],
    action: "Deny",
    isDestructive: true,
    done: "Device denied.",
    request: (values) => ({ method: "PUT", path: `denied/${encodeURIComponent(values.mac)}` }),
  });
}

export function allow(mac) {
  openForm({
    title: `Allow ${mac}`,
    help: "Removes the device from the deny list on all nodes.",
    action: "Allow",
    done: "Device allowed.",
    request: () => ({ method: "DELETE", path: `denied/${encodeURIComponent(mac)}` }),
  });
}

byId("add-reservation").addEventListener("click", () => reservationForm("Add reservation", {}));
byId("add-denied").addEventListener("click", () => deny(""));
byId("reservations-search").addEventListener("input", render);
byId("denied-search").addEventListener("input", render);
