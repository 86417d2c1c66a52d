// The record of changes to the shared configuration, and restoring an earlier version.

import { get, SLOW_TIMEOUT_MS } from "./api.js";
import { openForm, showNotice } from "./change.js";
import { difference, totals } from "./difference.js";
import { button, clipped, element, renderList, setNote } from "./dom.js";
import { dateAndTime, plain, shortList } from "./format.js";

export async function refreshChangeLog() {
  const { log } = await get("config/log", SLOW_TIMEOUT_MS);
  renderList("changes", log, changeRow);
  setNote("changes-empty", log.length ? "" : "The shared configuration has no recorded changes.");
}

const author = ({ by, node }) => `${plain(by ?? "unknown user")} on ${plain(node)}`;

function changeRow(entry, position) {
  const summary = element("summary", {},
    element("span", { class: "quiet" }, `${dateAndTime(entry.at)} · ${author(entry)}`),
    clipped("span", `${totals(entry)}: ${shortList(entry.changes.map((change) => change.key))}`));
  const details = element("details", {}, summary, difference(entry));
  if (entry.changes_left_out) details.addEventListener("toggle", () => complete(details, entry), { once: true });
  const tool = position
    ? button("Restore", () => restore(entry), { "aria-label": `Restore version ${entry.version}` })
    : element("span", { class: "tag" }, "current");
  return element("li", {}, details, element("div", { class: "tools" }, tool));
}

function complete(details, { version }) {
  get(`config/log?version=${version}`, SLOW_TIMEOUT_MS)
    .then(({ log: [entry] }) => details.lastChild.replaceWith(difference(entry)))
    .catch((error) => showNotice(error.message, true));
}

function restore(entry) {
  openForm({
    title: "Restore an earlier version",
    help: `All nodes return to the state after the change of ${dateAndTime(entry.at)} by ${author(entry)}.`,
    action: "Restore",
    isDestructive: true,
    hasPreview: true,
    done: "Configuration restored.",
    request: (values, isPreview) => ({
      method: "POST",
      path: "config/restore",
      body: { version: entry.version, dry_run: isPreview },
    }),
  });
}
