// The page of one device or address: leases, reservations, recent decisions and history.

import { get, send, withQuery } from "../api.js";
import { Input, openChange } from "../change.js";
import { status, useData } from "../data.js";
import { count, dateAndTime, duration, INFINITE_S, plain, shortList } from "../format.js";
import { editEntry, entriesPath, EntryFacts, entryRequest, removeEntry } from "../forms.js";
import { Action, BUTTONS, Empty, Facts, Head, Loading, Panel, Pill, Prose } from "../parts.js";
import { href, setQuery } from "../route.js";
import { html } from "../view.js";

const MAX_PAST = 200;
const MAX_SUBJECTS = 5; // by which a device's reservations are looked up
const LEVELS = { reserved: "fixed", leased: "ok", offered: "warning", declined: "failing", denied: "failing", ignored: "warning", refused: "warning" };

export const portName = (row) => plain(row.port ?? "");

export const deviceName = ({ label, hostname, id }) => plain(label || hostname || id);

// The API calls a device without a lease "reserved" even if it has only a name or options.
function stateOf({ state, why_not: whyNot, reserved }) {
  if (state !== "reserved") return state;
  if (whyNot) return "ignored";
  return reserved.length > 0 ? "reserved" : "known";
}

export function State({ device }) {
  const state = stateOf(device);
  return html`<${Pill} level=${LEVELS[state]}>${state}<//>`;
}

// Returns [text, the reason if the time is unknown].
export function lastSeen({ heard_ago_s: ago, leases }) {
  if (ago !== null) return [`${duration(ago)} ago`];
  if (!leases.length) return ["no lease", "No server has a lease for this device."];
  return ["unknown", "Unknown. Its server is silent, or has restarted or taken over since the last renewal. The history has no renewal either."];
}

// A server without the swarm key refuses a reservation that contains a label.
const mayLabelReservations = () => status.get().data?.key?.mode === "strict";

const isFixed = ({ values }) => values.address || values.prefix;

const isIdentified = (device) => Object.keys(device?.identifier ?? {}).length > 0;
const isByClientId = (device) => Boolean(device?.identifier["client-id"]);
const devicePath = (subject) => `devices/${encodeURIComponent(subject)}`;
const reservationsPath = ({ id, duid, reserved_as: others }) =>
  entriesPath("reservation", [...new Set([id, duid, ...others])].filter(Boolean).slice(0, MAX_SUBJECTS).join(" "));

// Opens the reservation that the daemon proposes. One that so far only names the device gets the addresses.
export async function reserve(device, { isFurther = false } = {}) {
  const { label, refusal, identifier } = device;
  const [{ proposal = identifier }, { entries }] = await Promise.all([get(devicePath(device.id)), get(reservationsPath(device))]);
  const entry = entries.some(isFixed) ? undefined : entries[0];
  const preset = {
    ...(isFurther && !refusal ? { ...identifier, hostname: proposal.hostname } : proposal),
    name: mayLabelReservations() && label,
  };
  return editEntry({
    form: "reservation",
    title: refusal?.network ? `Reserve an address in ${refusal.network}` : "Add a reservation",
    entry,
    preset: Object.fromEntries(Object.entries(preset).filter(([name, value]) => value && !entry?.values[name])),
    required: refusal && !refusal.duid ? ["address"] : [],
    isReady: !refusal && Boolean(isFixed({ values: preset })),
  });
}

const DENIAL = "No server will grant or renew a lease for it. It can use its current address until that lease expires.";

// A reservation serves each MAC address that it lists, so a denial must name them all.
const withOtherMacs = (device, subject) => (isMac(subject) ? [...new Set([subject, ...device.reserved_macs])].join(", ") : subject);

function denialRequest(method, subjects) {
  const [first, ...others] = subjects.split(",").map((each) => each.trim());
  return { method, path: `denied/${encodeURIComponent(first)}`, query: { also: others.join(",") } };
}

export const deny = (mac) => openChange({
  title: "Deny a device",
  help: DENIAL,
  fields: () => html`<${Input} label=${mac.startsWith("id:") ? "Client identifier" : "MAC address"} name="mac" defaultValue=${mac} required pattern="\\s*[^\\s,].*" placeholder="02:00:5e:10:00:01" />`,
  isReady: Boolean(mac),
  request: (data) => denialRequest("PUT", data.get("mac")),
  action: "Deny",
  isDestructive: true,
  done: "Device denied.",
});

const allow = (device, subject) => openChange({
  title: `Allow ${deviceName(device)}`,
  help: "Lifts the device's denial on all servers.",
  request: () => denialRequest("DELETE", withOtherMacs(device, subject)),
  action: "Allow",
  done: "Device allowed.",
});

// Edits the reservation itself: a device that it knows by name may change its MAC address.
const setDenial = (device, { key }, action) => openChange({
  title: `${action} ${deviceName(device)}`,
  help: `This holds for whichever device matches the reservation. ${action === "Deny" ? DENIAL : ""}`,
  request: () => entryRequest({ form: "reservation", key, values: { deny: action === "Deny" ? "true" : "" } }),
  action,
  isDestructive: action === "Deny",
  done: action === "Deny" ? "Device denied." : "Device allowed.",
});

// Outside a reservation, only a MAC address can have a label. A reservation may list a former one of the device.
const isMac = (text) => /^(\w\w:){5}\w\w$/.test(text);
const labelled = ({ id, mac, reserved_as: identifiers }) => (identifiers.includes(id) ? id : identifiers.find(isMac) ?? mac);

const setLabel = (device, version) => openChange({
  title: `Label ${deviceName(device)}`,
  help: `A label is for people, and may be any text. Neither the device nor DNS gets it.${
    labelled(device) === device.id || labelled(device) !== device.mac ? "" : " All devices with this MAC address get it, unless you reserve this one first."}`,
  version,
  fields: () => html`<${Input} label="Label" name="label" defaultValue=${device.label ?? ""} maxlength="64" />`,
  request: (data) => ({ method: "PUT", path: `hosts/${labelled(device)}`, body: { label: data.get("label").trim() } }),
  action: "Apply",
  done: "Label saved.",
});

// Of a device's reservations in several subnets, the one that it gets has the name.
function setName(device, { version, entries }) {
  const isLeased = ({ values }) => device.leases.some(({ address, state }) => state === "leased" && values.address?.split(", ").includes(address));
  const entry = entries.find(isLeased) ?? entries.find((each) => !isFixed(each)) ?? entries[0];
  const { identifier } = device;
  openChange({
    title: `Name ${deviceName(device)}`,
    help: "The device and DNS get this name, at the next renewal at the latest. The device needs no fixed address.",
    version,
    fields: () => html`<${Input} label="Name" name="hostname" defaultValue=${entry?.values.hostname ?? ""} required=${!entry} />`,
    request: (data) => entryRequest({ form: "reservation", key: entry?.key, values: entry ? {} : identifier, called: data.get("hostname") }),
    action: "Apply",
    done: "Name saved.",
    onDone: () => location.replace(href("devices", device.id)), // the page's address may be the old name
  });
}

async function release(lease) {
  const path = `leases/${lease.address}`;
  // The dialog reports a failure, when it sends the request itself.
  const { warning = "", ...found } = await send({ method: "DELETE", path, query: { dry_run: true } }).catch(() => ({}));
  // Naming the holder protects another client that got the address while the dialog was open.
  const { duid, mac } = { ...found, ...lease };
  const holder = new URLSearchParams(duid ? { duid } : { mac: mac ?? "", ...(lease.state && { client_id: lease.client_id ?? "" }) });
  const request = { method: "DELETE", path: `${path}?${holder}` };
  openChange({
    title: `Release ${lease.address}`,
    help: `The device is not notified, and may use the address until it next renews. ${warning}`,
    request: () => request,
    action: "Release",
    isImmediate: true,
    isDestructive: true,
    done: `${lease.address} released.`,
  });
}

BUTTONS.release = (address) => [`Release ${address}`, () => release({ address })];
BUTTONS["deny --remove"] = (mac) => [`Allow ${mac}`, () => allow({ id: mac, reserved_macs: [] }, mac)];

function until({ state, expires_in_s: left, at_most: isLimit }) {
  if (left < 0) return `ended ${duration(-left)} ago`;
  if (state !== "leased") return null;
  if (left >= INFINITE_S) return "never expires";
  return html`${dateAndTime(Date.now() / 1000 + left)}${isLimit && " at the latest"} <span class="quiet left">${isLimit && "at most "}${duration(left)} left</span>`;
}

// `options`: the router and DNS servers that the viewed server gives to this device.
function Lease({ lease, options }) {
  const { address, state, node } = lease;
  const listed = (addresses) => addresses && (addresses.join(", ") || "none");
  const mayRelease = ["leased", "kept"].includes(state) && !lease.former_host;
  return html`
    <li class="lease">
      <div class="head">
        <p class="address mono">${address}</p>
        <div class="tools">
          <${Pill} level=${LEVELS[state]}>${state}<//>
          ${mayRelease && html`<${Action} class="small" run=${() => release(lease)} aria-label=${`Release ${address}`}>Release<//>`}
        </div>
      </div>
      <${Facts} rows=${[
        ["Until", until(lease)], ["From server", node && plain(node)], ["Switch port", portName(lease) || null],
        ["Router", listed(options?.routers)], ["DNS servers", listed(options?.dns_servers)],
      ]} />
      ${options && html`
        <p class="quiet small">
          Router and DNS as this server gives them now.
          ${options.unless_in.length > 0 && ` They differ if the device is in the class ${plain(options.unless_in.join(" or "))}.`}
        </p>`}
    </li>`;
}

function Leases({ device: { leases, refusal }, options, move, denial }) {
  const runningFirst = leases.toSorted((a, b) => (b.state === "leased") - (a.state === "leased"));
  return html`
    <${Panel} id="leases" aria-label="Addresses">
      ${refusal && html`<p class="warning">No address${refusal.network && ` in ${refusal.network}`}: ${refusal.why}.</p>`}
      ${denial && !refusal && html`<p id="denial" class="warning">${plain(denial)}</p>`}
      ${move && html`<p id="move" class="warning"><${Prose} text=${move} /></p>`}
      ${!refusal && leases.length === 0 && html`<${Empty}>This device has no lease.<//>`}
      <ul class="entries">
        ${runningFirst.map((lease) => html`<${Lease} key=${lease.address} lease=${lease} options=${options[lease.address]} />`)}
      </ul>
    <//>`;
}

function Reservations({ device, version, entries }) {
  const hasAddress = entries.some(isFixed);
  const noun = (entry) => (isFixed(entry) ? "reservation" : "settings");
  const edit = (entry) => editEntry({ form: "reservation", title: `Edit the ${noun(entry)}`, version, entry });
  const add = html`<${Action} run=${() => reserve(device, { isFurther: hasAddress })}>${hasAddress ? "Add another" : "Reserve"}<//>`;
  return html`
    <${Panel} id="reservations" title=${hasAddress || device?.reserved.length ? "Reservation" : "Own settings"} tools=${(hasAddress || device?.is_local) && isIdentified(device) && add}>
      ${entries.map((entry) => html`
        <div key=${entry.key} class="entry">
          <${EntryFacts} entry=${entry} />
          <div class="tools">
            <${Action} run=${() => edit(entry)}>Edit ${noun(entry)}<//>
            <${Action} run=${() => removeEntry(entry.key, version)}>Delete ${noun(entry)}<//>
          </div>
        </div>`)}
      ${device?.is_local && html`<p class="quiet">This server's own file reserves or denies the device; change that there.</p>`}
    <//>`;
}

function Decision({ ago_s: ago, message, address, outcome, times, why }) {
  const text = [message, address && `for ${address}`, outcome, times > 1 && `(${times} times)`].filter(Boolean).join(" ");
  return html`<li><span class="quiet">${duration(ago)} ago: </span>${plain(why ? `${text}: ${why}` : text)}</li>`;
}

function PastLease(row) {
  const end = row.ended_at ? `to ${dateAndTime(row.ended_at)}${row.at_most ? " at most" : ""}` : `last renewed ${dateAndTime(row.heard_at)}`;
  const port = portName(row);
  const holder = row.mac ?? row.duid;
  return html`
    <li>
      <p><a href=${href("devices", row.address)}>${row.address}</a> · <a href=${href("devices", holder)}>${holder}</a> ${plain([...new Set([row.label, row.hostname])].filter(Boolean).join(" · "))}</p>
      <p class="quiet small">${plain([`${dateAndTime(row.began_at)}, ${end}`, row.node, port && `port ${port}`].filter(Boolean).join(" · "))}</p>
    </li>`;
}

export function History({ subject, at = "", title = "History" }) {
  const time = Math.floor(new Date(at) / 1000); // the beginning of a minute
  const loaded = useData(withQuery(`past/${encodeURIComponent(subject)}`, time >= 0 ? { at: time, until: time + 59 } : {}), { everyMs: 60000 });
  const { history = [], history6 = [], silent = [], kept_s: kept } = loaded.data ?? {};
  const rows = [...history, ...history6].toSorted((a, b) => b.began_at - a.began_at);
  const isOff = kept === 0 || loaded.error?.status === 409;
  const howToKeep = html`This server keeps no history. Turn it on in the <a href=${href("settings")}>global settings</a>. `;
  if (isOff && !rows.length && !silent.length) return html`<p id="history" class="quiet small">${howToKeep}</p>`;
  return html`
    <${Panel} id="history" title=${title} tools=${!isOff && html`
      <input type="datetime-local" aria-label="Only leases at this time" min="1971-01-01T00:00" value=${at}
        onChange=${({ target }) => setQuery({ at: target.value })} />`}>
      ${!isOff && html`<${Loading} ...${loaded} />`}
      <ol class="entries">${rows.slice(0, MAX_PAST).map(PastLease)}</ol>
      <p class="quiet small">
        ${isOff && howToKeep}
        ${kept > 0 && `${rows.length ? "" : "No lease found. "}Leases are kept for ${duration(kept)}. `}
        ${rows.length > MAX_PAST && `Showing ${MAX_PAST} of ${count(rows.length)}; enter a time to narrow it. `}
        ${silent.length > 0 && `No answer from ${plain(shortList(silent))}.`}
      </p>
    <//>`;
}

// A device that is denied by its class has no button: that is changed on the page of classes.
function DenyOrAllow({ device, entries }) {
  const button = (action, run) => html`<${Action} run=${run}>${action}<//>`;
  if (device.on_deny_list) return button("Allow", () => allow(device, device.mac));
  const denying = entries.find(({ values }) => values.deny === "true");
  if (denying && isByClientId(device) && !denying.values.called) return button("Allow", () => allow(device, device.id));
  if (denying) return button("Allow", () => setDenial(device, denying, "Allow"));
  if (device.state === "denied") return null;
  const called = entries.find(({ values }) => values.called);
  return button("Deny", () => (called ? setDenial(device, called, "Deny") : deny(withOtherMacs(device, device.id))));
}

// The history knows addresses, MAC addresses, DUIDs and host names, but no labels or client identifiers.
function nameInHistory(subject, device) {
  if (!device || device.leases.some(({ address }) => address === subject)) return subject;
  if (device.state === "reserved" && device.reserved.includes(subject)) return subject; // the device is absent
  const isByMac = device.mac && !isByClientId(device) && !device.leases.some(({ called }) => called);
  return (isByMac ? device.mac : device.addresses[0] ?? device.duid) ?? subject;
}

export function Device({ subject, query }) {
  const loaded = useData(devicePath(subject));
  const { device, because = [], decisions = [], decisions6 = [], dns, move, denial, dns_names: names = [], options_by_address: options } = loaded.data ?? {};
  const own = useData(loaded.data && (device ? reservationsPath(device) : entriesPath("reservation", subject)));
  const recent = [...decisions, ...decisions6].toReversed().toSorted((a, b) => a.ago_s - b.ago_s);
  const [seen, why] = device ? lastSeen(device) : [];
  const hasReservation = own.data && (own.data.entries.length > 0 || device?.is_local);
  const isServed = device?.state === "leased";
  return html`
    <${Head} title=${device ? deviceName(device) : plain(subject)}>
      ${isIdentified(device) && !device.is_local && own.data && !own.data.entries.some(isFixed) && html`
        <${Action} run=${() => reserve(device)} title="Give the device a fixed address, a boot file or options">Reserve<//>`}
      ${isIdentified(device) && !device.is_local && own.data && html`<${Action} run=${() => setName(device, own.data)}>Set name<//>`}
      ${device?.mac && html`
        <${Action} run=${() => setLabel(device, own.data?.version)}>Label<//>
        ${own.data && html`<${DenyOrAllow} device=${device} entries=${own.data.entries} />`}`}
    <//>
    <${Loading} ...${loaded} />
    <div class="columns">
      ${device && html`
        <${Leases} device=${device} options=${options} move=${move} denial=${denial} />
        <${Panel} id="device" title="Device" tools=${!isServed && html`<${State} device=${device} />`}>
          <${Facts} rows=${[
            ["Host name", device.hostname && plain(device.hostname)],
            ["DNS name", plain(names.join(", ") || dns || "")],
            ["MAC address", device.mac && (isByClientId(device) ? `${device.mac} (shared with other devices)` : device.mac)],
            ["Client identifier", device.identifier["client-id"]], ["DUID", device.duid],
            ["Vendor", device.vendor], ["Last seen", why ?? seen],
          ]} />
        <//>`}
      ${hasReservation && html`<${Reservations} device=${device} ...${own.data} />`}
      ${loaded.data && html`
        <details id="decisions" class="panel" open=${!isServed}>
          <summary>How it is served</summary>
          <ul class="reasons">${because.map((text) => html`<li><${Prose} text=${text} /></li>`)}</ul>
          ${recent.length > 0 && html`<h3>Recent decisions of this server</h3><ol class="entries small">${recent.map(Decision)}</ol>`}
        </details>`}
      ${(loaded.data || loaded.error) && html`<${History} subject=${nameInHistory(subject, device)} at=${query.at} />`}
    </div>`;
}
