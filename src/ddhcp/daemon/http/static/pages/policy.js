// Client classes, and the settings for all subnets.

import { openChange } from "../change.js";
import { useData } from "../data.js";
import { plain } from "../format.js";
import { editEntry, entriesPath, EntryFacts, entryRequest, removeEntry } from "../forms.js";
import { Action, Empty, Head, Loading, Panel } from "../parts.js";
import { html } from "../view.js";
import { TABS } from "./subnets.js";

// `position`: among the shared classes, or -1 for one that only this server's file has.
function ClientClass({ entry, position, version }) {
  const name = plain(entry.values.name ?? entry.local.name);
  const moveUp = () => openChange({
    title: `Move ${name} up`,
    help: "Where several classes match a client, the last one wins.",
    version,
    request: () => entryRequest({ form: "class", key: entry.key, position: position - 1 }),
    action: "Move",
    done: "Class moved.",
  });
  const edit = () => editEntry({ form: "class", title: `Edit class ${name}`, version, entry });
  return html`
    <${Panel} title=${name} tools=${html`
      <${Action} run=${edit} aria-label=${`Edit ${name}`}>Edit<//>
      ${position > 0 && html`<${Action} run=${moveUp} aria-label=${`Move up ${name}`}>Move up<//>`}
      ${position >= 0 && html`<${Action} run=${() => removeEntry(entry.key, version)} aria-label=${`Delete ${name}`}>Delete<//>`}`}>
      <${EntryFacts} entry=${entry} without=${["name"]} />
    <//>`;
}

export function Classes() {
  const loaded = useData(entriesPath("class"));
  const { version, entries = [] } = loaded.data ?? {};
  const shared = entries.filter((entry) => entry.values.name);
  return html`
    <${Head} title="Classes" tabs=${TABS}>
      <${Action} class="primary" run=${() => editEntry({ form: "class", title: "Add a class" })}>Add class<//>
    <//>
    <p class="quiet">A class gives matching clients their own options, boot file or ranges. The last matching class wins.</p>
    <${Loading} ...${loaded} />
    ${loaded.data && !entries.length && html`<${Panel}><${Empty}>No classes.<//><//>`}
    ${entries.map((entry) => html`<${ClientClass} key=${entry.key} entry=${entry} position=${shared.indexOf(entry)} version=${version} />`)}`;
}

export function Settings() {
  const loaded = useData(entriesPath("global"));
  const { version, entries: [entry] = [] } = loaded.data ?? {};
  const edit = () => editEntry({ form: "global", title: "Edit the global settings", version, entry });
  return html`
    <${Head} title="Global settings" tabs=${TABS}>${entry && html`<${Action} class="primary" run=${edit}>Edit settings<//>`}<//>
    <${Panel}>
      <${Loading} ...${loaded} />
      ${entry && html`<${EntryFacts} entry=${entry} /><p class="quiet small">All other settings have their defaults.</p>`}
    <//>`;
}
