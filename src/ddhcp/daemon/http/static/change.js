// The dialog through which every change is made, and the notice that reports which nodes confirmed it.

import { identify, send } from "./api.js";
import { byId, element, setText } from "./dom.js";
import { duration, nodeName, plain, shortList } from "./format.js";
import { hasWriteToken, signIn, token } from "./token.js";

const NOTICE_MS = 8000;
const UNCONFIRMED = { "opted-out": "opted out", older: "older version", "no-key": "no swarm key" };

let current = null;
let noticeTimer = 0;

// form.fields: [{label, name, ...attributes of the input}]. form.request(values) returns {method, path, body}, or null
// if there is nothing to change. form.done: the message on success.
export function openForm(form) {
  current = form;
  setText("change-title", form.title);
  setText("change-help", form.help);
  setText("change-error", "");
  setText("change-submit", form.action);
  byId("change-submit").className = form.isDestructive ? "danger" : "primary";
  byId("change-submit").disabled = false;
  byId("change-fields").replaceChildren(...(form.fields ?? []).map(field));
  showTokenField(!hasWriteToken());
  byId("why").close();
  byId("change").showModal();
}

export const submitForm = () => byId("change-form").requestSubmit();

function showTokenField(isShown) {
  byId("token-field").hidden = byId("token").disabled = !isShown;
  if (!isShown) byId("token").value = "";
}

function field({ label, ...attributes }) {
  const input = element("input", { autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes });
  return element("label", {}, label, input);
}

// A warning stays until it is dismissed.
export function showNotice(text, isWarning) {
  clearTimeout(noticeTimer);
  byId("notice").hidden = false;
  byId("notice").dataset.state = isWarning ? "warning" : "ok";
  setText("notice-text", plain(text));
  if (!isWarning) noticeTimer = setTimeout(hideNotice, NOTICE_MS);
}

function hideNotice() {
  byId("notice").hidden = true;
}

function report(done, { nodes: { confirmed = [], unconfirmed = [] } = {}, superseded = [], blocked_by: blocker }) {
  const warnings = [];
  const notes = confirmed.filter((node) => node.note).map((node) => `${nodeName(node)}: ${node.note}`);
  const missing = unconfirmed.map((node) => `${nodeName(node)} (${node.note ?? UNCONFIRMED[node.why] ?? node.why})`);
  if (missing.length) warnings.push(`Not confirmed by ${shortList(missing)}.`);
  if (notes.length) warnings.push(`${shortList(notes)}.`);
  if (superseded.length) warnings.push(`Overwritten by a concurrent change: ${shortList(superseded)}.`);
  if (blocker) {
    const holder = blocker.hostname || blocker.mac;
    warnings.push(`${blocker.address} is still leased to ${holder} for up to ${duration(blocker.expires_in_s)}.`);
  }
  const summary = confirmed.length ? `${done} Confirmed by ${shortList(confirmed.map(nodeName))}.` : done;
  showNotice([summary, ...warnings].join(" "), warnings.length > 0);
}

async function submit(event) {
  event.preventDefault();
  const form = current;
  const isShown = () => current === form && byId("change").open;
  const values = Object.fromEntries([...new FormData(event.target)].map(([name, value]) => [name, value.trim()]));
  setText("change-error", "");
  byId("change-submit").disabled = true;
  try {
    const request = form.request(values);
    if (request) {
      const entered = byId("token").value.trim();
      if (entered && (await signIn(entered, identify))) showTokenField(!hasWriteToken());
      report(form.done, await send(request, entered || token()));
      document.dispatchEvent(new Event("changed"));
    }
    if (isShown()) byId("change").close();
  } catch (error) {
    if (error.status === 401) showTokenField(true);
    if (isShown()) setText("change-error", plain(error.message));
    else showNotice(`${form.title}: ${error.message}`, true);
  }
  if (isShown()) byId("change-submit").disabled = false;
}

byId("change-form").addEventListener("submit", submit);
byId("change-cancel").addEventListener("click", () => byId("change").close());
byId("notice-close").addEventListener("click", hideNotice);
