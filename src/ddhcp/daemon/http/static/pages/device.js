// The page of one device or address: leases, reservations, recent decisions and history.

import { get, send, withQuery } from "../api.js";
import { Input, openChange } from "../change.js";
import { status, useData } from "../data.js";
import { count, dateAndTime, duration, plain, shortList } from "../format.js";
import { editEntry, entriesPath, EntryFacts, entryRequest, removeEntry } from "../forms.js";
import { Action, Facts, Head, Loading, Panel, Pill } from "../parts.js";
import { href, setQuery } from "../route.js";
import { html } from "../view.js";

const MAX_PAST = 200;
const MAX_SUBJECTS = 5; // by which a device's reservations are looked up
const LEVELS = { reserved: "fixed", leased: "ok", offered: "warning", declined: "failing", denied: "failing", ignored: "warning", refused: "warning" };

export const deviceName = ({ label, hostname, id }) => plain(label || hostname || id);

export function State({ device }) {
  const state = device.why_not && device.state === "reserved" ? "ignored" : device.state;
  return html`<${Pill} level=${LEVELS[state]}>${state}<//>`;
}

// Returns [text, the reason if the time is unknown].
export function lastSeen({ heard_ago_s: ago, leases }) {
  if (ago !== null) return [`${duration(ago)} ago`];
  if (!leases.length) return ["no lease", "No server has a lease for this device."];
  return ["unknown", "Unknown. Its server is silent, or has restarted or taken over since the last renewal. Times of renewals are not stored."];
}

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
    name: status.get().data?.key?.mode === "strict" && label, // other swarms keep labels apart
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

export const deny = (mac) => openChange({
  title: "Deny a device",
  help: "No server will grant or renew a lease for it. It can use its current address until that lease expires.",
  fields: () => html`<${Input} label=${mac.startsWith("id:") ? "Client identifier" : "MAC address"} name="mac" defaultValue=${mac} required placeholder="02:00:5e:10:00:01" />`,
  isReady: Boolean(mac),
  request: (data) => ({ method: "PUT", path: `denied/${encodeURIComponent(data.get("mac").trim())}` }),
  action: "Deny",
  isDestructive: true,
  done: "Device denied.",
});

const allow = (mac) => openChange({
  title: `Allow ${mac}`,
  help: "Removes the device from the deny list on all servers.",
  request: () => ({ method: "DELETE", path: `denied/${mac}` }),
  action: "Allow",
  done: "Device allowed.",
});

// Outside a reservation, only a MAC address can have a label.
const labelled = ({ id, mac, reserved_as: identifiers }) => (identifiers.includes(id) ? id : mac);

const setLabel = (device, version) => openChange({
  title: `Label ${deviceName(device)}`,
  help: `A label is for people, and may be any text. Neither the device nor DNS gets it.${
    labelled(device) === device.id ? "" : " All devices with this MAC address get it, unless you reserve this one first."}`,
  version,
  fields: () => html`<${Input} label="Label" name="label" defaultValue=${device.label ?? ""} maxlength="64" />`,
  request: (data) => ({ method: "PUT", path: `hosts/${labelled(device)}`, body: { label: data.get("label").trim() } }),
  action: "Apply",
  done: "Label saved.",
});

// A second reservation could take the place of the one that the device has, so that one gets the name.
function setName(device, { version, entries: [entry] }) {
  const { identifier } = device;
  const hasOnlyName = entry && Object.keys(entry.values).every((name) => ["mac", "duid", "client-id", "hostname"].includes(name));
  openChange({
    title: `Name ${deviceName(device)}`,
    help: "The device and DNS get this name, at the next renewal at the latest. The device needs no fixed address.",
    version,
    fields: () => html`<${Input} label="Host name" name="hostname" defaultValue=${entry?.values.hostname ?? ""} required=${!entry} />`,
    request(data) {
      const hostname = data.get("hostname").trim();
      const edit = !hostname && hasOnlyName ? { remove: true } : { values: { ...(entry ? {} : identifier), hostname } };
      return entryRequest({ form: "reservation", key: entry?.key, ...edit });
    },
    action: "Apply",
    done: "Name saved.",
  });
}

async function release(lease) {
  // Naming the holder protects another client that got the address while the dialog was open.
  const holder = new URLSearchParams(lease.duid ? { duid: lease.duid } : { mac: lease.mac, client_id: lease.client_id ?? "" });
  const request = { method: "DELETE", path: `leases/${lease.address}?${holder}` };
  // The dialog reports a failure, when it sends the request itself.
  const { warning = "" } = await send({ ...request, path: `${request.path}&dry_run=true` }).catch(() => ({}));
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

function Lease(lease) {
  const { address, state, expires_in_s: left, node, there_s: there } = lease;
  const end = left < 0 ? `ended ${duration(-left)} ago` : state === "leased" && `time left: ${duration(left)}`;
  const place = node && `at ${plain(node)}${there === null ? "" : ` for ${duration(there)}`}`;
  return html`
    <li key=${address} class="lease">
      <p><span class="mono">${address}</span> <${Pill} level=${LEVELS[state]}>${state}<//></p>
      <p class="quiet small">${[end, place].filter(Boolean).join(" · ")}</p>
      ${["leased", "kept"].includes(state) && !lease.former_host && html`<${Action} class="small" run=${() => release(lease)} aria-label=${`Release ${address}`}>Release<//>`}
    </li>`;
}

function Reservations({ device, version, entries }) {
  const edit = (entry) => editEntry({ form: "reservation", title: "Edit the reservation", version, entry });
  const hasAddress = entries.some(isFixed);
  const add = html`<${Action} run=${() => reserve(device, { isFurther: hasAddress })}>${hasAddress ? "Add another" : "Reserve"}<//>`;
  return html`
    <${Panel} id="reservations" title="Reservation" tools=${isIdentified(device) && add}>
      ${entries.map((entry) => html`
        <div key=${entry.key} class="entry">
          <${EntryFacts} entry=${entry} />
          <div class="tools">
            <${Action} run=${() => edit(entry)}>Edit reservation<//>
            <${Action} run=${() => removeEntry(entry.key, version)}>Delete reservation<//>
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
  const end = row.ended_at ? `to ${dateAndTime(row.ended_at)}` : `last renewed ${dateAndTime(row.heard_at)}`;
  const port = [row.remote_id, row.circuit_id].filter(Boolean).join(" ");
  const holder = row.mac ?? row.duid;
  return html`
    <li>
      <p><a href=${href("devices", row.address)}>${row.address}</a> · <a href=${href("devices", holder)}>${holder}</a> ${plain(row.hostname ?? "")}</p>
      <p class="quiet small">${plain([`${dateAndTime(row.began_at)}, ${end}`, row.node, port && `port ${port}`].filter(Boolean).join(" · "))}</p>
    </li>`;
}

export function History({ subject, at = "", title = "History" }) {
  const time = Math.floor(new Date(at) / 1000);
  const loaded = useData(withQuery(`past/${encodeURIComponent(subject)}`, { at: time >= 0 ? time : "" }), { everyMs: 60000 });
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

function DenyOrAllow({ device }) {
  if (device.on_deny_list) return html`<${Action} run=${() => allow(device.mac)}>Allow<//>`;
  if (device.state === "denied" && isByClientId(device)) return html`<${Action} run=${() => allow(device.id)}>Allow<//>`;
  return html`<${Action} run=${() => deny(device.id)}>Deny<//>`;
}

export function Device({ subject, query }) {
  const loaded = useData(devicePath(subject));
  const { device, because = [], decisions = [], decisions6 = [], dns_names: names = [] } = loaded.data ?? {};
  const own = useData(loaded.data && (device ? reservationsPath(device) : entriesPath("reservation", subject)));
  const inHistory = (subject.startsWith("id:") && device?.addresses[0]) || subject; // the history has no client identifiers
  const recent = [...decisions, ...decisions6].toReversed().toSorted((a, b) => a.ago_s - b.ago_s);
  const [seen, why] = device ? lastSeen(device) : [];
  const hasReservation = own.data && (own.data.entries.length > 0 || device?.is_local);
  return html`
    <${Head} title=${device ? deviceName(device) : plain(subject)}>
      ${isIdentified(device) && own.data && !hasReservation && html`
        <${Action} run=${() => reserve(device)} title="Give the device a fixed address, a boot file or options">Reserve<//>`}
      ${isIdentified(device) && !device.is_local && own.data && html`<${Action} run=${() => setName(device, own.data)}>Set name<//>`}
      ${device?.mac && html`
        <${Action} run=${() => setLabel(device, own.data?.version)}>Label<//>
        <${DenyOrAllow} device=${device} />`}
    <//>
    <${Loading} ...${loaded} />
    <div class="columns">
      ${device && html`
        <${Panel} id="device" title="Device" tools=${html`<${State} device=${device} />`}>
          <${Facts} rows=${[
            ["Host name", device.hostname && plain(device.hostname)],
            ["DNS name", plain(names.join(", "))],
            ["MAC address", device.mac && (isByClientId(device) ? `${device.mac} (shared with other devices)` : device.mac)],
            ["Client identifier", device.identifier["client-id"]], ["DUID", device.duid],
            ["Vendor", device.maker], ["Last seen", why ?? seen],
          ]} />
          <ul class="entries">${device.leases.map(Lease)}</ul>
        <//>`}
      ${hasReservation && html`<${Reservations} device=${device} ...${own.data} />`}
      ${loaded.data && html`
        <${Panel} id="decisions" title="How it is served">
          <ul class="reasons">${because.map((text) => html`<li>${plain(text)}</li>`)}</ul>
          ${recent.length > 0 && html`<h3>Recent decisions of this server</h3><ol class="entries small">${recent.map(Decision)}</ol>`}
        <//>`}
      <${History} subject=${inHistory} at=${query.at} />
    </div>`;
}
