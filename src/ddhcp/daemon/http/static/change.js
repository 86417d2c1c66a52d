// The dialog through which every change is made, and the notice that reports which nodes confirmed it.

import { identify, send } from "./api.js";
import { difference, totals } from "./difference.js";
import { byId, element, setText } from "./dom.js";
import { duration, nodeName, plain, shortList } from "./format.js";
import { hasWriteToken, signIn, token } from "./token.js";

const NOTICE_MS = 8000;
const UNCONFIRMED = { "opted-out": "opted out", older: "older version", "no-key": "no swarm key" };

let current = null;
let isPreviewed = false;
let latestSubmission = 0;
let noticeTimer = 0;

// form.fields: [{label, name, ...attributes of the input}]. form.request(values) returns {method, path, body}, or null
// if there is nothing to change. form.done: the message on success. With form.hasPreview, a dry run comes first:
// form.request(values, true).
export function openForm(form) {
  current = form;
  setText("change-title", form.title);
  setText("change-help", form.help);
  setText("change-error", "");
  showPreview(null);
  byId("change-submit").disabled = false;
  byId("change-fields").replaceChildren(...(form.fields ?? []).map(field));
  showTokenField(!hasWriteToken());
  byId("why").close();
  byId("change").showModal();
  previewIfReady();
}

function previewIfReady() {
  if (current.hasPreview && hasWriteToken() && byId("change-form").checkValidity()) submitForm();
}

const ignoredColumns = ({ ignored_columns: columns = [] }) =>
  columns.length ? [`Columns left out: ${plain(columns.join(", "))}. Only mac, address and name are read.`] : [];

// Shows the answer to a dry run, or with null removes it.
function showPreview(answer) {
  isPreviewed = answer !== null;
  const isNext = current.hasPreview && !isPreviewed;
  setText("change-submit", isNext ? "Preview" : current.action);
  byId("change-submit").className = current.isDestructive && !isNext ? "danger" : "primary";
  byId("change-preview").replaceChildren();
  if (!answer) return;
  const warnings = ignoredColumns(answer).map((text) => element("p", { class: "warning" }, text));
  byId("change-preview").append(element("p", {}, `${totals(answer)}.`), ...warnings, difference(answer));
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

function report(done, answer) {
  const { nodes: { confirmed = [], unconfirmed = [] } = {}, superseded = [], blocked_by: blocker } = answer;
  const warnings = ignoredColumns(answer);
  const notes = confirmed.filter((node) => node.note).map((node) => `${nodeName(node)}: ${node.note}`);
  const missing = unconfirmed.map((node) => `${nodeName(node)} (${node.note ?? UNCONFIRMED[node.why] ?? node.why})`);
  if (missing.length) warnings.push(`Not confirmed by ${shortList(missing)}.`);
  if (notes.length) warnings.push(`${shortList(notes)}.`);
  if (superseded.length) warnings.push(`Overwritten by a concurrent change: ${shortList(superseded)}.`);
  if (answer.warning) warnings.push(answer.warning);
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
  const submission = ++latestSubmission;
  const isShown = () => current === form && byId("change").open;
  const isPreview = Boolean(form.hasPreview) && !isPreviewed;
  const trimmed = ([name, value]) => [name, value instanceof File ? value : value.trim()];
  const values = Object.fromEntries([...new FormData(event.target)].map(trimmed));
  setText("change-error", "");
  byId("change-submit").disabled = true;
  try {
    const request = form.request(values, isPreview);
    const entered = byId("token").value.trim();
    if (entered && (await signIn(entered, identify))) showTokenField(!hasWriteToken());
    const answer = request && (await send(request, entered || token()));
    if (isPreview) {
      if (submission !== latestSubmission) return; // another file was chosen meanwhile
      if (isShown()) showPreview(answer);
    } else {
      if (answer) {
        report(form.done, answer);
        document.dispatchEvent(new Event("changed"));
      }
      if (isShown()) byId("change").close();
    }
  } catch (error) {
    if (error.status === 401) showTokenField(true);
    if (isShown()) setText("change-error", error.message.split("\n").map(plain).join("\n"));
    else showNotice(`${form.title}: ${error.message}`, true);
  }
  if (isShown()) byId("change-submit").disabled = false;
}

byId("change-form").addEventListener("submit", submit);
byId("change-fields").addEventListener("change", () => {
  showPreview(null);
  previewIfReady();
});
byId("change-cancel").addEventListener("click", () => byId("change").close());
byId("notice-close").addEventListener("click", hideNotice);
