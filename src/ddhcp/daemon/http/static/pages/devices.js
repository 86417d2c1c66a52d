// The list of devices, with search, filters, import and export.

import { get, read, saveFile, TIMEOUT_MS, withQuery } from "../api.js";
import { checkedFile, Input, openChange } from "../change.js";
import { isInMesh, status, useData } from "../data.js";
import { count, duration, INFINITE_S, nodeName, plain, plural, shortList } from "../format.js";
import { editEntry } from "../forms.js";
import { Action, Button, Empty, Head, Loading, Panel, Pill, ShowMore, showNotice, SortHeadings } from "../parts.js";
import { href, setQuery } from "../route.js";
import { html, useEffect, useLayoutEffect, useState } from "../view.js";
import { deny, deviceName, History, lastSeen, portName, reserve, State } from "./device.js";
import { allSubnets, subnetLabel } from "./subnets.js";

const PAGE = 100;
const MAX_ROWS = 1000;
const MAX_ADDRESSES = 4; // in one row
const DEBOUNCE_MS = 200;
const SHOWN = { current: "Current", leased: "With a lease", fixed: "Reserved", denied: "Denied", refused: "Got no address", ended: "Ended leases", all: "All" };
// [title, sort order, class]
const COLUMNS = [["Name", "name"], ["Address", "address"], ["Hardware", "maker", "wide"], ["Server", "node", "widest"], ["Last seen", "heard", "wide"]];
const MISSING = {
  silent: "is missing",
  private: "does not share its clients",
  classic: "runs ddhcpd",
  older: "has not said which program it runs",
  endless: "did not finish its list",
};

async function download(path, name, filters) {
  const response = await read(withQuery(path, { ...filters, family: status.get().data?.ipv6 ? "all" : "" }), { timeoutMs: TIMEOUT_MS });
  // Excel reads UTF-8 only after a byte order mark. text() drops one that is there already.
  saveFile(new Blob(["\ufeff", await response.text()], { type: "text/csv" }), name);
  const omitted = response.headers.get("ddhcp-omitted");
  if (omitted) showNotice(`${name} omits ${omitted}.`, true);
}

const importFile = () => openChange({
  title: "Import reservations",
  help: "Adds or updates reservations on all servers from columns such as mac, address and name. Others stay as they are.",
  fields: () => html`<${Input} label="CSV file" name="file" type="file" accept=".csv,.tsv,.txt,text/csv" required />`,
  request: (data) => ({ method: "POST", path: "hosts.csv", query: { source: data.get("file").name }, body: checkedFile(data.get("file")) }),
  action: "Import",
  done: "Reservations imported.",
});

function gapsOf(nodes) {
  return [
    nodes.too_many_clients && "there are more clients than one server can list",
    ...nodes.missing.map((node) => `${nodeName(node)} ${MISSING[node.why] ?? node.why}`),
    nodes.waiting && `${plural(nodes.waiting, "server")} still answering`,
  ].filter(Boolean);
}

function timeLeft({ leases }) {
  const lease = leases.find(({ state }) => state === "leased");
  if (!lease) return null;
  return lease.expires_in_s >= INFINITE_S ? "never expires" : `${lease.at_most ? "at most " : ""}${duration(lease.expires_in_s)} left`;
}

let place = null; // {hash, row}: where the reader of a list goes on, after Back

function usePlace(isLoaded) {
  useEffect(() => {
    if (!isLoaded || place?.hash !== location.hash) return;
    document.querySelectorAll("#devices a.name")[place.row]?.focus();
    place = null;
  }, [isLoaded]);
}

function Row({ device, row }) {
  const { label, hostname, addresses, reserved, refusal } = device;
  const more = addresses.length - MAX_ADDRESSES;
  const [seen, why] = lastSeen(device);
  const mayReserve = device.state === "refused" || (device.state === "leased" && !reserved.length && !device.is_local);
  const button = mayReserve && html`
    <${Action} class="small" run=${() => reserve(device)} aria-label=${`Reserve ${refusal ? `for ${deviceName(device)}` : addresses[0]}`}>Reserve<//>`;
  return html`
    <tr>
      <td>
        <a class="name" href=${href("devices", device.id)} onClick=${() => { place = { hash: location.hash, row }; }}>${deviceName(device)}</a>
        ${label && hostname && label !== hostname && html`<p class="quiet small clip">${plain(hostname)}</p>`}
        ${device.vendor && html`<p class="quiet small clip narrow">${device.vendor}</p>`}
        ${portName(device) && html`<p class="quiet small clip">port ${portName(device)}</p>`}
        ${device.node && isInMesh(status.get().data) && html`<p class="quiet small clip place">at ${plain(device.node)}</p>`}
        ${refusal && html`<p class="quiet small">No address${refusal.network && ` in ${refusal.network}`}: ${refusal.why}.</p>`}
        ${refusal && html`<p class="narrow">${button}</p>`}
      </td>
      <td class="addresses mono">
        ${addresses.slice(0, MAX_ADDRESSES).map((address) => html`
          <p class=${address.includes(":") ? "ipv6" : null}>${address}${reserved.includes(address) && device.state !== "reserved" && html` <${Pill} level="fixed">reserved<//>`}</p>`)}
        ${more > 0 && html`<p class="quiet">and ${count(more)} more</p>`}
      </td>
      <td class="wide"><p class="mono clip">${device.mac ?? device.duid}</p><p class="quiet small clip">${device.vendor}</p></td>
      <td class="widest clip server" title=${device.node && plain(device.node)}>${plain(device.node)}</td>
      <td class="wide" title=${why}><p>${seen}</p><p class="quiet small clip">${timeLeft(device)}</p></td>
      <td class="state"><${State} device=${device} /></td>
      <td class="wide end">${button}</td>
    </tr>`;
}

function Table({ devices, sort = "address", descending }) {
  return html`
    <table id="devices" class="rows devices">
      <thead><tr>
        <${SortHeadings} columns=${COLUMNS} sort=${sort} descending=${descending} />
        <th class="wide">State</th><th class="wide"><span class="hidden">Actions</span></th>
      </tr></thead>
      <tbody>${devices.map((device, row) => html`<${Row} key=${device.id} device=${device} row=${row} />`)}</tbody>
    </table>`;
}

function Filters({ search = "", show = "current", subnet = "", node, total }) {
  const [text, setText] = useState(search);
  const { data } = useData(total === undefined ? null : "subnets", { everyMs: 60000 }); // the devices come first
  const options = new Map([["", "All subnets"], [subnet, subnet || "All subnets"], ...allSubnets(data).map((each) => [each.network, subnetLabel(each)])]);
  useLayoutEffect(() => setText(search), [search]);
  useEffect(() => {
    const timer = setTimeout(() => text !== search && setQuery({ search: text }), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [text, search]);
  async function openOnlyMatch(typed) {
    setQuery({ search: typed });
    if (isAddress(typed.trim())) return; // the list goes on with its former holders
    const { devices } = await get(withQuery("devices", { search: typed.trim(), show, subnet, node, limit: 2 }));
    if (devices.length === 1) location.assign(href("devices", devices[0].id));
  }
  const select = (name, label, value, choices) => html`
    <select aria-label=${label} value=${value} onChange=${({ target }) => setQuery({ [name]: target.value })}>
      ${choices.map(([each, title]) => html`<option key=${each} value=${each}>${title}</option>`)}
    </select>`;
  return html`
    <div class="filters" role="search">
      <input type="search" aria-label="Search devices" placeholder="Name, address, MAC, vendor or port" maxlength="800" spellcheck=${false}
        value=${text} onInput=${({ target }) => setText(target.value)} onKeyDown=${({ key, target }) => key === "Enter" && openOnlyMatch(target.value).catch(console.warn)} />
      ${select("show", "Kind of devices", show, Object.entries(SHOWN))}
      ${select("subnet", "Subnet", subnet, [...options])}
      ${node && select("node", "Server", node, [["", "All servers"], [node, `At ${plain(node)}`]])}
      <span id="total" class="quiet" role="status">${total === undefined ? "…" : count(total)}</span>
    </div>`;
}

function isAddress(text) {
  if (/^\d+(\.\d+){3}$/.test(text)) return text.split(".").every((part) => part < 256);
  try {
    return Boolean(new URL(`http://[${text.replace(/\/\d+$/, "")}]`)); // the browser's only parser of IPv6 addresses
  } catch {
    return false;
  }
}

export function Devices({ query: { search, show: chosen, subnet, node, sort, descending, at, rows } }) {
  const address = search && isAddress(search.trim()) ? search.trim() : null;
  const show = (chosen === "reserved" ? "fixed" : chosen) ?? (search ? "all" : undefined); // a search finds absent devices too, after the present ones
  const limit = Math.min(MAX_ROWS, Math.max(PAGE, parseInt(rows, 10) || 0));
  const filters = { search: search?.trim(), show, subnet, node };
  const path = withQuery("devices", { ...filters, sort, descending, limit });
  const isPlain = !search && !subnet && !node && !sort && limit === PAGE;
  const loaded = useData(path, { firstPath: isPlain && `${path}&quick=true` });
  const { devices = [], total, nodes } = loaded.data ?? {};
  const isWhole = loaded.data && !loaded.isStale;
  const gaps = isWhole ? gapsOf(nodes) : [];
  usePlace(isWhole);
  return html`
    <${Head} title="Devices">
      <${Action} class="primary" run=${() => editEntry({ form: "reservation", title: "Add a reservation" })}>Add reservation<//>
      <${Action} run=${() => deny("")}>Deny a device<//>
      <${Action} run=${importFile} aria-label="Import reservations">Import<//>
    <//>
    <${Panel}>
      <${Filters} search=${search} show=${show} subnet=${subnet} node=${node} total=${isWhole ? total : undefined} />
      ${gaps.length > 0 && html`<p id="missing" class="warning">The list may be incomplete: ${shortList(gaps)}.</p>`}
      <${Loading} data=${isWhole || devices.length} error=${loaded.error} />
      ${devices.length > 0 && html`<${Table} devices=${devices} sort=${sort} descending=${descending} />`}
      ${isWhole && !total && html`
        <${Empty}>
          ${search || subnet || node || show ? "No device matches. " : "No device has a lease or a reservation yet."}
          ${search && html`<a href=${href("devices", search.trim())}>Look up ${plain(search)}</a> in the history and recent decisions.`}
        <//>`}
      <${ShowMore} table="devices" limit=${limit} total=${isWhole ? Math.min(total, MAX_ROWS) : 0} onClick=${() => setQuery({ rows: limit + PAGE })} />
      ${isWhole && total > limit && limit === MAX_ROWS && html`<${Empty}>Search or filter to find the other devices.<//>`}
    <//>
    ${address && html`<${History} key=${address} subject=${address} at=${at} title=${`Who had ${plain(address)}`} />`}
    <div class="tools">
      <${Button} run=${() => download("clients.csv", "clients.csv", { ...filters, show: show ?? "current" })}>Export leases<//>
      <${Button} run=${() => download("hosts.csv", "reservations.csv", filters)}>Export reservations<//>
    </div>`;
}
