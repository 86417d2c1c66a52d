// The list of subnets, and the page of one.

import { useData } from "../data.js";
import { count, duration, plain, shortList } from "../format.js";
import { editEntry, entriesPath, EntryFacts, removeEntry } from "../forms.js";
import { Action, Empty, Facts, Head, Loading, Panel, percentUsed, Pill, Prose, ShowMore, Usage } from "../parts.js";
import { href, setQuery } from "../route.js";
import { html, useState } from "../view.js";

export const TABS = [["subnets", "Subnets"], ["classes", "Classes"], ["settings", "Global settings"]];
const PAGE = 100;
const FOLLOWED = "subnet ::/64";
// By state, most urgent first: [level, text].
const REDUNDANCY = {
  none: ["failing", "No server"], single: ["warning", "One server"], unproven: [null, "Unproven"],
  redundant: ["ok", "Redundant"], mesh: ["ok", "Mesh"], unused: [null, "Unused"],
};
// By state: [level, meaning, the page's word if that differs].
const SERVER_STATES = {
  proven: ["ok", "Clients' messages reach it."],
  unproven: [null, "There is no evidence yet."],
  unreached: ["warning", "Others got clients' messages that it did not."],
  silent: ["warning", "Its replies do not arrive."],
  "not-serving": [null, "It has no interface or relay there."],
  unready: ["warning", "It lacks free addresses or lease records there, or cannot write to its disk."],
  absent: ["warning", "There is no contact with it.", "missing"],
};

export const allSubnets = (answer) => [...(answer?.subnets ?? []), ...(answer?.subnets6 ?? [])];
const subjectOf = (key) => key.replace("subnet ", "");
const nameOf = ({ name, network }) => (name && name !== network ? plain(name) : "");
export const subnetLabel = (subnet) => `${subnet.network} ${nameOf(subnet)}`.trim();

const folded = (text) => text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase();

export function byUrgency(subnets) {
  const rank = ({ redundancy }) => Math.min(2, Object.keys(REDUNDANCY).indexOf(redundancy.state));
  const fullness = (subnet) => (subnet.level === "ok" ? 0 : percentUsed(subnet));
  return subnets.toSorted((a, b) => rank(a) - rank(b) || fullness(b) - fullness(a));
}

function Redundancy({ state, mesh }) {
  const [level, text] = REDUNDANCY[mesh ? "mesh" : state] ?? [null, state];
  return html`<${Pill} level=${level}>${text}<//>`;
}

const serving = ({ redundancy }) => redundancy.servers.filter(({ state }) => ["proven", "unproven"].includes(state));

export const SubnetTable = ({ subnets }) => (subnets.length ? html`
  <table id="subnets" class="rows subnets">
    <thead><tr><th>Subnet</th><th>Redundancy</th><th class="wide">Servers</th><th>Use</th></tr></thead>
    <tbody>
      ${subnets.map((subnet) => html`
        <tr key=${subnet.network}>
          <td><a class="mono" href=${href("subnets", subnet.network)}>${subnet.network}</a><p class="quiet small clip">${nameOf(subnet)}</p></td>
          <td><${Redundancy} ...${subnet.redundancy} /></td>
          <td class="wide clip">${shortList(serving(subnet).map(({ name }) => plain(name)), subnet.redundancy.possible - serving(subnet).length)}</td>
          <td><${Usage} of=${subnet} name=${subnet.network} /></td>
        </tr>`)}
    </tbody>
  </table>` : html`<${Empty}>No subnets.<//>`);

// Entries that the table lacks: a subnet ::/64 is there only under its present prefixes, and a rejected one not at all.
function OtherEntries({ networks }) {
  const { data } = useData(entriesPath("subnet"), { everyMs: 60000 });
  const others = (data?.entries ?? []).filter(({ key }) => !networks.has(subjectOf(key)));
  const note = ({ key, why_not: why }) => why ?? (key.startsWith(FOLLOWED) ? "Follows the prefixes of its interface." : "");
  return others.length > 0 && html`
    <${Panel} id="other-subnets" title="Also configured">
      <ul class="entries">
        ${others.map((entry) => html`
          <li><a class="mono" href=${href("subnets", subjectOf(entry.key))}>${plain(subjectOf(entry.key))}</a><p class="quiet small">${plain(note(entry))}</p></li>`)}
      </ul>
    <//>`;
}

export function Subnets({ query: { search = "" } }) {
  const loaded = useData("subnets");
  const [limit, setLimit] = useState(PAGE);
  const all = byUrgency(allSubnets(loaded.data));
  const found = all.filter((subnet) => folded(subnetLabel(subnet)).includes(folded(search.trim())));
  return html`
    <${Head} title="Subnets" tabs=${TABS}>
      <${Action} class="primary" run=${() => editEntry({ form: "subnet", title: "Add a subnet" })}>Add subnet<//>
    <//>
    <${Panel}>
      <div class="filters" role="search">
        <input type="search" aria-label="Search subnets" placeholder="Network or name" value=${search}
          onInput=${({ target }) => setQuery({ search: target.value })} />
        <span class="quiet">${loaded.data && count(found.length)}</span>
      </div>
      ${loaded.data ? html`<${SubnetTable} subnets=${found.slice(0, limit)} />` : html`<${Loading} ...${loaded} />`}
      <${ShowMore} table="subnets" limit=${limit} total=${found.length} onClick=${() => setLimit(limit + PAGE)} />
    <//>
    ${loaded.data && html`<${OtherEntries} networks=${new Set(all.map(({ network }) => network))} />`}`;
}

function ServerEvidence({ name, state, evidence, age_s: age, relay }) {
  const [level, meaning, word = state] = SERVER_STATES[state] ?? [null, ""];
  const source = evidence && ` Evidence: ${evidence}, ${duration(age)} ago.`;
  return html`
    <li>
      <p><strong>${plain(name)}</strong> <${Pill} level=${level}>${word}<//></p>
      <p class="quiet small">${meaning}${relay && ` Relay: ${relay}.`}${source}</p>
    </li>`;
}

const InForce = ({ subnet }) => html`
  <${Panel} title="Servers" tools=${html`<${Redundancy} ...${subnet.redundancy} />`}>
    ${subnet.redundancy.text && html`
      <p><${Prose} text=${subnet.redundancy.text} /></p>`}
    ${subnet.redundancy.mesh
      ? html`<a href=${href("servers")}>Show the nodes</a>`
      : html`<ul class="entries">${subnet.redundancy.servers.map(ServerEvidence)}</ul>`}
  <//>
  <${Panel} title="What clients get" tools=${html`<a href=${href("devices", "", { subnet: subnet.network })}>Show devices</a>`}>
    <${Usage} of=${subnet} name=${subnet.network} />
    <${Facts} rows=${[
      ["Ranges", subnet.ranges.join(", ")], ["Routers", subnet.routers && (subnet.routers.join(", ") || "none")], ["DNS servers", subnet.dns_servers.join(", ")],
      ["Lease time", duration(subnet.lease_time_s)], ["Interfaces", subnet.interfaces.join(", ")], ["Relay agents", subnet.relays.join(", ")],
      ...(subnet.prefix_pools ?? []).map((pool) => [`Prefixes /${pool.length}`, html`
        <a href=${href("devices", "", { subnet: pool.prefix })}>${pool.prefix}</a><${Usage} of=${pool} name=${pool.prefix} />`]),
    ]} />
  <//>`;

export function Subnet({ subject: network }) {
  const loaded = useData("subnets");
  const { data: { version, entries: [entry] = [] } = {}, ...settings } = useData(entriesPath("subnet", network));
  const subnet = allSubnets(loaded.data).find((each) => each.network === network);
  const isShared = Boolean(entry?.values.network);
  const follows = entry?.key.startsWith(FOLLOWED);
  const edit = () => editEntry({
    form: "subnet", title: `Edit ${plain(entry?.key ?? `subnet ${network}`)}`, version, entry, preset: entry ? {} : { network },
    onDone: ({ changes }) => changes.some(({ key, after }) => key === entry?.key && !after) && location.assign(href("subnets")),
  });
  return html`
    <${Head} title=${plain(network)} note=${subnet && nameOf(subnet)}>
      ${version !== undefined && (subnet || entry) && html`<${Action} class="primary" run=${edit}>Edit subnet<//>`}
      ${isShared && html`<${Action} run=${() => removeEntry(entry.key, version, () => location.assign(href("subnets")))}>Delete subnet<//>`}
    <//>
    <div class="columns">
      ${subnet ? html`<${InForce} subnet=${subnet} />` : !follows && html`
        <${Panel}>${loaded.data ? html`<${Empty}>This server does not have this subnet.<//>` : html`<${Loading} ...${loaded} />`}<//>`}
      <${Panel} title="Own settings">
        <${Loading} data=${version !== undefined} error=${settings.error} />
        ${follows && html`<p>The entry <span class="mono">${plain(subjectOf(entry.key))}</span> follows the prefixes of its interface.</p>`}
        ${entry && html`<${EntryFacts} entry=${entry} without=${["network"]} />`}
        <p class="quiet small">Everything else comes from the <a href=${href("settings")}>global settings</a>.</p>
      <//>
    </div>`;
}
