// Forms for subnets, classes, reservations and global settings. The daemon's schema supplies all of their fields.

import { get, withQuery } from "./api.js";
import { openChange, Verbatim } from "./change.js";
import { useData } from "./data.js";
import { plain } from "./format.js";
import { flat, inheritance, readable } from "./inherited.js";
import { Button, Facts, Prose } from "./parts.js";
import { href } from "./route.js";
import { html, shared, useEffect, useState } from "./view.js";

const SUGGESTED_OPTIONS = { global: ["routers", "dns-servers"], subnet: ["dns-servers"] };
const CHOICES = { true: "yes", false: "no" };

const suggestedOptions = (form, field) => (!field.group && SUGGESTED_OPTIONS[form]) || [];

const knownSchema = shared(null);
let loading = null;

function loadSchema() {
  loading ??= get("schema").then((schema) => knownSchema.set(schema), (error) => {
    loading = null;
    throw error;
  });
  return loading.then(() => knownSchema.get());
}

// The key is what files, warnings and the manual call the setting.
const Title = ({ title, name }) => html`
  ${title}${!name.endsWith(title.toLowerCase().replaceAll(" ", "-")) && html`<span class="key mono" aria-hidden="true">${name}</span>`}`;

export const entriesPath = (form, about) => withQuery("config/entries", { form, about });
export const entryRequest = (body) => ({ method: "PATCH", path: "config/entries", body });

function Field({ field, value = "", local, inherited, error }) {
  const id = `field-${field.name}`;
  const problem = error?.about === field.name && error.message.slice(field.name.length + 2);
  const attributes = {
    id, name: field.name, required: field.required, disabled: local !== undefined,
    "aria-describedby": `${id}-help`, "aria-invalid": problem ? "true" : null,
  };
  const shown = local ?? value;
  const choices = [...new Set([...field.choices, shown])].filter(Boolean);
  const example = field.example && !field.choices.length ? ` Example: \`${field.example}\`` : "";
  return html`
    <div class="field">
      <label for=${id}><${Title} ...${field} /></label>
      ${field.choices.length ? html`
        <select ...${attributes}>
          <option value="">${inherited || `${CHOICES[field.default] ?? field.default} (default)`}</option>
          ${choices.map((choice) => html`<option value=${choice} defaultSelected=${choice === shown}>${CHOICES[choice] ?? choice}</option>`)}
        </select>` : html`
        <${Verbatim} ...${attributes} defaultValue=${shown} placeholder=${field.required ? "" : inherited || field.default} title=${field.accepts} />`}
      <p id=${`${id}-help`} class=${problem ? "small invalid" : "small quiet"}>
        <${Prose} text=${problem || (local === undefined ? `${field.help}.${example}` : "Set in this server's own file.")} />
      </p>
    </div>`;
}

// A table of DHCP options. The `suggested` ones look like other fields. An empty row is always at the end.
function Options({ field, value = {}, known, suggested, inherited, error }) {
  const [initial] = useState([...new Set([...suggested, ...Object.keys(value)])]);
  const [names, setNames] = useState([...initial, ""]);
  const rename = (at, name) => setNames([...names.with(at, name), ...(at === names.length - 1 ? [""] : [])]);
  const about = (name) => known.find((each) => each.name === name);
  const input = (name, at, label) => html`
    <${Verbatim} name=${`${field.name} value`} aria-label=${label} defaultValue=${value[initial[at]] ?? ""}
      placeholder=${inherited(`${field.name}.${name}`) || about(name)?.accepts || "value"}
      aria-invalid=${error?.about === `${field.name}.${name}` ? "true" : null} />`;
  return html`
    ${suggested.map((name, at) => html`
      <input type="hidden" name=${`${field.name} name`} value=${name} />
      <label class="field"><span><${Title} ...${about(name)} /></span>${input(name, at)}</label>`)}
    <fieldset class="field">
      <legend>${suggested.length > 0 && "Other "}<${Title} ...${field} /></legend>
      <datalist id=${`known-${field.name}`}>${known.map(({ name, code }) => html`<option value=${name}>option ${code}</option>`)}</datalist>
      ${names.map((name, at) => at >= suggested.length && html`
        <div class="option">
          <${Verbatim} name=${`${field.name} name`} aria-label=${`Name of entry ${at + 1} in ${field.name}`} list=${`known-${field.name}`}
            value=${name} placeholder="name or code" onInput=${({ target }) => rename(at, target.value)} />
          ${input(name, at, `Value of ${name || `entry ${at + 1}`} in ${field.name}`)}
        </div>`)}
      <p class="small quiet"><${Prose} text=${`${field.help}.`} /></p>
    </fieldset>`;
}

function Fields({ schema, form, values, local, needed, inherit, error }) {
  const [network, setNetwork] = useState(values.network ?? "");
  const [address, setAddress] = useState(values.address ?? "");
  const inherited = (name) => inherit(name, { network: network.trim(), address });
  const family = form === "subnet" && network.includes(":") ? 6 : 4;
  const applies = (field) => field.families.includes(family) && (field.network ?? network.trim()) === network.trim();
  const fields = schema.forms[form].fields.filter((field) => applies(field) || field.name in values);
  const show = (field) => (field.options ? html`
    <${Options} key=${field.name} field=${field} value=${values[field.name]} error=${error} inherited=${inherited}
      known=${field.options === 6 || family === 6 ? schema.options6 : schema.options}
      suggested=${suggestedOptions(form, field)} />` : html`
    <${Field} key=${field.name} field=${needed.includes(field.name) ? { ...field, required: true } : field} value=${values[field.name]} local=${local[field.name]} error=${error}
      inherited=${field.default === "inherited" && inherited(field.name)} />`);
  const inGroup = (group) => fields.filter((field) => field.group === group);
  const isOpen = (field) => field.name in values || error?.about?.startsWith(field.name);
  return html`
    <div class="fields" onInput=${({ target }) => ({ network: setNetwork, address: setAddress })[target.name]?.(target.value)}>
      ${inGroup(null).map(show)}
      ${[...new Set(fields.map((field) => field.group))].filter(Boolean).sort().map((group) => html`
        <details key=${group} ref=${(node) => node && inGroup(group).some(isOpen) && (error || !node.isConnected) && (node.open = true)}>
          <summary>${group}</summary>
          <div class="fields">${inGroup(group).map(show)}</div>
        </details>`)}
    </div>`;
}

// If another device's reservation has the wanted address, offers to move it to this device, as for a replaced printer.
function Takeover({ error, own }) {
  const { mac, address } = error.entered;
  const { version, entries = [] } = useData(entriesPath("reservation", address), { everyMs: 600000 }).data ?? {};
  const entry = entries.find(({ key, values }) => key !== own && values.mac && values.address?.split(", ").includes(address));
  if (!entry) return null;
  const name = plain(entry.values.name ?? entry.values.hostname ?? entry.values.mac);
  const run = () => editEntry({ form: "reservation", title: `Take over the reservation of ${name}`, version, entry, preset: { mac }, takesOver: true, isReady: true });
  return html`<p><a href=${href("devices", address)}>${name}</a> has that address. <${Button} class="small" run=${run}>Take over its reservation<//></p>`;
}

// An emptied value removes its option. The `suggested` options come first, and have a row even without a value.
function changedOptions(data, table, suggested, before = {}) {
  const texts = data.getAll(`${table} value`).map((text) => text.trim());
  const given = data.getAll(`${table} name`).map((name, at) => [name.trim(), texts[at]]);
  const [bare] = given.slice(suggested.length).find(([name, text]) => name && !text && !Object.hasOwn(before, name)) ?? [];
  if (bare) throw new Error(`${table}: ${bare} has no value; give one, or clear its name`);
  const rows = given.filter(([, text]) => text);
  const after = Object.fromEntries(rows);
  if ("" in after) throw new Error(`${table}: the value ${after[""]} has no name`);
  if (Object.keys(after).length < rows.length) throw new Error(`${table}: an option is given twice`);
  const changed = Object.keys({ ...before, ...after }).filter((name) => before[name] !== after[name]);
  return changed.length ? Object.fromEntries(changed.map((name) => [name, after[name] ?? ""])) : undefined;
}

// Only edited fields are sent, so that a concurrent change to another field survives.
function changedValues(data, form, fields, before) {
  return Object.fromEntries(fields.map(({ name, options, group }) => {
    if (options) return [name, changedOptions(data, name, suggestedOptions(form, { group }), before[name])];
    const text = data.get(name)?.trim();
    return [name, text === (before[name] ?? "") ? undefined : text];
  }));
}

// The daemon makes a host name of whatever was typed. A label that the form has stays as it is.
function withHostName(form, values, data) {
  const { hostname, ...others } = values;
  if (form !== "reservation" || !hostname) return { values };
  return { values: { ...others, name: data.get("name")?.trim() || values.name }, called: hostname };
}

// Opens the form of `entry` from /config/entries, or of a new entry. `preset` fills in fields; `required` ones must stay filled.
export async function editEntry({ form, title, version, entry = { values: {}, local: {} }, preset = {}, required: needed = [], takesOver, ...change }) {
  const schema = await loadSchema();
  const inherit = await inheritance(form, schema);
  const { help, fields } = schema.forms[form];
  const isShared = Object.keys(entry.values).length > 0;
  // A required field names the entry, so the shared one needs it even if this server's file has it too.
  const naming = fields.filter(({ name, required }) => required && name in entry.local).map(({ name }) => name);
  const local = Object.fromEntries(Object.entries(entry.local).filter(([name]) => !naming.includes(name)));
  const values = { ...Object.fromEntries(naming.map((name) => [name, entry.local[name]])), ...entry.values, ...preset };
  openChange({
    title,
    version,
    overtaken: { extra: { seen_version: version } },
    help: `${help.split(/(?<=\.) /)[0]} Separate the items of a list with commas.`,
    offer: (error) => error.about === "address" && error.entered.mac && html`<${Takeover} error=${error} own=${entry.key} />`,
    fields: (error) => html`<${Fields} schema=${schema} form=${form} values=${values} local=${local} needed=${needed} inherit=${inherit} error=${error} />`,
    request(data) {
      const changed = changedValues(data, form, fields, entry.values);
      return entryRequest({ form, key: isShared ? entry.key : undefined, take_over: takesOver, ...withHostName(form, changed, data) });
    },
    action: "Apply",
    done: "Saved.",
    ...change,
  });
}

// The settings of an entry, as they apply on this server.
export function EntryFacts({ entry, without = [] }) {
  const schema = knownSchema.use();
  useEffect(() => void loadSchema().catch(console.warn), []);
  const titleOf = (key) => {
    const known = key.startsWith("options.") ? schema?.options : schema?.forms[entry.key.split(" ")[0]].fields;
    return known?.find(({ name }) => name === key.replace(/^options\./, ""))?.title ?? key.replace(/^options\./, "Option ");
  };
  const own = flat(entry.local).map(([name, text]) => [name, `${text} (this server's file)`]);
  const rows = [...new Map([...flat(entry.values), ...own])].filter(([name]) => !without.includes(name));
  return html`
    <${Facts} rows=${rows.map(([name, text]) => [plain(titleOf(name)), plain(readable(name, text))])} />
    ${entry.why_not && html`<p class="warning">Not fully in force on this server: ${plain(entry.why_not)}</p>`}`;
}

export function removeEntry(key, version, onDone) {
  const isSubnet = key.startsWith("subnet ");
  openChange({
    title: `Delete ${plain(key)}`,
    help: "Applies to all servers.",
    version,
    onDone,
    fields: () => isSubnet && html`<label><input type="checkbox" name="prune" defaultChecked /> Delete its reservations too</label>`,
    isReady: true,
    request: (data) => (key.startsWith("reservation ")
      ? entryRequest({ form: "reservation", key, remove: true })
      : { method: "POST", path: "config/remove", body: { keys: [key], prune: data.has("prune") } }),
    action: "Delete",
    isDestructive: true,
    done: "Deleted.",
  });
}
