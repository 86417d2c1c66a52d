// The table of a mesh's nodes.

import { withQuery } from "../api.js";
import { status, useData } from "../data.js";
import { count, duration, nodeName, plain } from "../format.js";
import { Empty, Loading, Panel, Pill, ShowMore, SortHeadings } from "../parts.js";
import { Remedy } from "../remedies.js";
import { href, setQuery } from "../route.js";
import { html, shared, useLayoutEffect, useState } from "../view.js";

const PAGE = 100;
const MAX_ROWS = 1000;
const COLUMNS = [["Node", "name"], ["State", "state"], ["Devices", "devices"], ["Addresses held", "pool"], ["Last contact", "seen"]];
const LEVELS = { heard: "ok", missing: "warning" };

const counted = shared(null); // the "mesh" object that came with the table on display

// Returns the count of nodes that agrees with the table. That of the status, `mesh`, may be seconds older or newer.
export function useNodeCount(mesh) {
  const ofTable = counted.use();
  return mesh && (ofTable ?? mesh);
}

function lastContact({ state, heard_ago_s: ago }) {
  if (state === "this node") return "now";
  return ago === null ? `over ${duration(status.get().data.uptime_s)} ago` : `${duration(ago)} ago`;
}

function Row({ node }) {
  const name = node.name || node.address;
  const details = [node.software, node.name && node.address, node.loss >= 0.005 && `${Math.round(node.loss * 100)}% loss`];
  const devices = node.devices === null ? "–" : html`${count(node.devices)}<span class="narrow"> ${node.devices === 1 ? "device" : "devices"}</span>`;
  return html`
    <tr>
      <td>
        <p class="name">${nodeName(node)}</p>
        <p class="quiet small">${plain(details.filter(Boolean).join(" · "))}</p>
      </td>
      <td><div class="tools">
        <${Pill} level=${LEVELS[node.state]}>${node.state}<//>
        ${node.can_retire && html`<${Remedy} command="retire" node=${name} isSmall />`}
      </div></td>
      <td>${node.devices ? html`<a href=${href("devices", "", { node: name })}>${devices}</a>` : devices}</td>
      <td title="In the node's blocks, leased or spare. A missing node also keeps its share of the unclaimed ones">${node.share === null ? "–" : count(node.addresses)}<span class="narrow"> addresses</span></td>
      <td>${lastContact(node)}</td>
    </tr>`;
}

function Table({ loaded, query: { sort = "state", descending } }) {
  useLayoutEffect(() => {
    counted.set(loaded.data?.mesh);
    return () => counted.set(null);
  }, [loaded.data]);
  return html`
    <${Loading} ...${loaded} />
    ${loaded.data?.total > 0 && html`
      <table id="nodes" class="rows nodes">
        <thead><tr><${SortHeadings} columns=${COLUMNS} sort=${sort} descending=${descending} /></tr></thead>
        <tbody>${loaded.data.nodes.map((node) => html`<${Row} key=${node.address} node=${node} />`)}</tbody>
      </table>`}`;
}

export function AllNodes({ query }) {
  const { search = "", sort, descending } = query;
  const [limit, setLimit] = useState(PAGE);
  const loaded = useData(withQuery("nodes", { search: search.trim(), sort, descending, limit }));
  const { total, left_out: leftOut } = loaded.data ?? {};
  return html`
    <${Panel}>
      <div class="filters" role="search">
        <input type="search" aria-label="Search nodes" placeholder="Name, address, state or software" maxlength="100" spellcheck=${false}
          value=${search} onInput=${({ target }) => setQuery({ search: target.value })} />
        <span id="total" class="quiet" role="status">${count(total)}</span>
      </div>
      <${Table} loaded=${loaded} query=${query} />
      ${total === 0 && html`<${Empty}>No node matches.<//>`}
      <${ShowMore} table="nodes" limit=${limit} total=${Math.min(total, MAX_ROWS)} onClick=${() => setLimit(limit + PAGE)} />
      ${leftOut > 0 && html`<${Empty}>${count(leftOut)} more are not shown.<//>`}
    <//>`;
}
