// Problems, and buttons for the commands that the daemon recommends.

import { openChange } from "./change.js";
import { status } from "./data.js";
import { plain } from "./format.js";
import { Action, Prose } from "./parts.js";
import { href } from "./route.js";
import { html } from "./view.js";

const MAX_LINKS = 3;

// `version`: of the configuration that the user has seen, so that a later change is not undone unnoticed.
export const undoing = (version) => ({
  title: "Undo the last change",
  help: "Applies to all servers.",
  version,
  overtaken: { text: "Somebody else has changed the configuration meanwhile. Theirs is now the last change, so this undoes it." },
  request: () => ({ method: "POST", path: "config/rollback", body: {} }),
  action: "Undo",
  isDestructive: true,
  done: "Change undone.",
});

const COMMANDS = {
  "config-rollback": () => undoing(status.get().data?.config.version),
  "peer-down": (name) => ({
    title: `Declare ${plain(name)} down`,
    help: "This server takes over its free addresses. First make sure that it is off: if it still serves clients, "
      + "two of them can get the same address.",
    action: "Declare down",
    done: `${plain(name)} is declared down.`,
    path: `peers/${encodeURIComponent(name)}/down`,
  }),
  retire: (name) => ({
    title: `Retire ${plain(name)}`,
    help: "For a server that is off and will not return. Its addresses are taken over, and it no longer counts as missing. "
      + "If it is only cut off and still serves clients, two of them can get the same address.",
    action: "Retire",
    done: `${plain(name)} is retired.`,
    path: `peers/${encodeURIComponent(name)}/retire`,
  }),
  "end-wait": () => ({
    title: "End the wait",
    help: "This server uses the withheld addresses now. If a lease that it does not know still runs, "
      + "two clients can get the same address. Each running server has its own wait.",
    action: "End the wait",
    done: "The wait has ended.",
    path: "end-wait",
  }),
  "config-set": (name, values) => ({
    title: `Accept ${plain(name)}`,
    help: "For a DHCP server that is intended. Its clients keep their addresses, and it is reported only if the ranges overlap.",
    action: "Accept",
    done: `${plain(name)} is accepted.`,
    isReady: true,
    request: () => ({ method: "PATCH", path: "config", body: { values } }),
  }),
};

// [link, text] for each `DashboardPage` of daemon/health/findings.py.
const PAGES = {
  "add-server": [href("servers"), "Add a server"],
  changes: [href("changes"), "Open the changes"],
  refused: [href("devices", "", { show: "refused" }), "Devices that got no address"],
  reservations: [href("devices", "", { show: "reserved" }), "Open the reservations"],
  servers: [href("servers"), "Open the servers"],
  settings: [href("settings"), "Open the settings"],
  subnets: [href("subnets"), "Open the subnets"],
};

export function Remedy({ command, node, values, isSmall }) {
  const { path, ...change } = COMMANDS[command](node, values);
  const atOnce = path && { isImmediate: true, isDestructive: true, request: () => ({ method: "POST", path }) };
  const run = () => openChange({ ...change, ...atOnce });
  if (isSmall) return html`<${Action} class="small" run=${run} aria-label=${change.title}>${change.action}<//>`;
  return html`<${Action} run=${run}>${change.title}<//>`;
}

// `networks`: the subnets that have a page.
export function Problem({ problem: { level, heading, text, remedies, subnets, dashboard_page: page, consequences = [] }, networks }) {
  const named = subnets.filter((network) => networks.includes(network)).slice(0, MAX_LINKS);
  return html`
    <li class="problem" data-level=${level}>
      <strong><span>${level}</span>${heading && `: ${heading}`}</strong>
      ${text.split("\n").map((paragraph) => html`<p><${Prose} text=${paragraph} /></p>`)}
      ${consequences.length > 0 && html`
        <details>
          <summary>Same cause: ${[...new Set(consequences.map((each) => each.heading))].join("; ")}</summary>
          ${consequences.map((each) => html`<p><${Prose} text=${each.text} /></p>`)}
        </details>`}
      <div class="tools">
        ${remedies.map((remedy) => html`<${Remedy} ...${remedy} />`)}
        ${named.map((network) => html`<a class="button" href=${href("subnets", network)}>Open ${network}</a>`)}
        ${page && html`<a class="button" href=${PAGES[page][0]}>${PAGES[page][1]}</a>`}
      </div>
    </li>`;
}
