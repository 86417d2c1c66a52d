// The dialog through which every change is made: fill in, review the difference, apply.

import { send } from "./api.js";
import { refresh } from "./data.js";
import { Difference, totals } from "./difference.js";
import { count, duration, nodeName, plain, plural, serverState, shortList } from "./format.js";
import { readable } from "./inherited.js";
import { Dialog, Prose, showNotice } from "./parts.js";
import { askForToken, keepPerson, session } from "./session.js";
import { html, shared, useEffect, useRef, useState } from "./view.js";

const MAX_FILE_BYTES = 4 << 20; // the daemon closes the connection on a larger body, which hides its answer
const UNCONFIRMED = { "opted-out": "opted out", older: "not known to run ddhcp", "no-key": "no swarm key" };
const UNANSWERED = "No answer came, so the change may have been made. It is safe to try again.";
const OVERTAKEN = "Somebody else has changed the configuration meanwhile. Their change stays, except as shown here.";

const current = shared(null);
let opened = 0;

// change.request(FormData) resolves to {method, path, query, body}. change.fields(error) renders the inputs.
// change.action: the button's text. change.done: the message on success. Optional:
// - version: the version of the configuration that the user has seen.
// - overtaken: {text, extra} for a review on top of somebody else's change: its warning, and further arguments.
// - isImmediate: the request is no change of the configuration, so there is no difference to review.
// - isReady: the fields are filled in, so the review starts at once.
// - offer(error): renders what helps after a refusal. `error.entered` has the inputs.
// - onDone(answer), and onProblems(problems), which takes over the errors in a document.
export const openChange = (change) => current.set({ ...change, key: ++opened, hash: location.hash });
export const mayDiscard = () => window.confirm("Discard what you have entered?");

// Back must not leave a form open over another page.
addEventListener("hashchange", () => {
  const change = current.get();
  if (!change || change.hash === location.hash) return;
  if (change.isEdited && !mayDiscard()) location.hash = change.hash;
  else current.set(null);
});

addEventListener("beforeunload", (event) => current.get()?.isEdited && event.preventDefault());

export function checkedFile(file) {
  if (file.size > MAX_FILE_BYTES) throw new Error(`${file.name} is larger than ${MAX_FILE_BYTES >> 20} MiB.`);
  return file;
}

// Names and addresses are no prose, so the browser must not complete or correct them.
export const Verbatim = (attributes) => html`<input autocomplete="off" autocapitalize="off" spellcheck=${false} ...${attributes} />`;
export const Input = ({ label, ...attributes }) => html`<label class="field">${label}<${Verbatim} ...${attributes} /></label>`;

function warningsOf({ warning, warnings = [], overrides = [], blocked_by: blocker, ignored = [], ignored_columns: columns = [], ignored_rows: rows = [], ignored_cells: cells = [] }) {
  return [
    ...warnings.map((text) => `Warning: ${text}.`),
    overrides.length && `These keep their own value: ${shortList(overrides.map(({ key, where, value }) => `${where} (${readable(key, value)})`))}.`,
    warning,
    blocker && `${blocker.address} is still leased to ${blocker.hostname || blocker.mac} for up to ${duration(blocker.expires_in_s)}.`,
    columns.length && `Columns left out: ${columns.join(", ")}.`,
    rows.length && `Rows left out, as they have no device to reserve: ${rows.join(", ")}.`,
    cells.length && `Cells left out: ${cells.join(", ")}.`,
    ignored.length && `Left out, as each server has its own: ${shortList(ignored)}.`,
  ].filter(Boolean);
}

function report(done, answer) {
  const { nodes: { confirmed = [], unconfirmed = [] } = {}, superseded = [], clients_affected: lost } = answer;
  const notes = confirmed.filter((node) => node.note).map((node) => `${nodeName(node)}: ${node.note}`);
  const missing = unconfirmed.map((node) => `${nodeName(node)} (${node.note ?? UNCONFIRMED[node.why] ?? serverState(node.why)})`);
  const warnings = [
    lost && `${plural(lost, "running lease")} will not be renewed.`,
    missing.length && `Not confirmed by ${shortList(missing)}.`,
    notes.length && `${shortList(notes)}.`,
    superseded.length && `Overwritten by a concurrent change: ${shortList(superseded)}.`,
    ...warningsOf(answer),
  ].filter(Boolean);
  const isIdle = answer.counts && !Object.values(answer.counts).some(Boolean);
  const summary = isIdle ? "Nothing has changed." : confirmed.length ? `${done} Confirmed by ${shortList(confirmed.map(nodeName))}.` : done;
  showNotice([summary, ...warnings].join(" "), warnings.length > 0);
}

function Affected({ id, total, affected = [], outcome }) {
  const more = total - affected.length;
  return html`
    <div id=${id} class="warning">
      <p>${plural(total, "running lease")} ${outcome}:</p>
      <ul class="small">
        ${affected.map(({ address, client }) => html`<li><span class="mono">${address}</span> ${plain(client)}</li>`)}
        ${more > 0 && html`<li>and ${count(more)} more</li>`}
      </ul>
    </div>`;
}

// Several warnings can fill the review's box, and a phone shows no scrollbar. So the first line says what follows.
function contentsOf(answer) {
  const warnings = warningsOf(answer).length;
  if (warnings < 2) return null;
  const leases = (answer.clients_affected ?? 0) + (answer.clients_at_risk ?? 0);
  return `Below: ${warnings} warnings${leases > 0 ? `, ${plural(leases, "affected lease")}` : ""}.`;
}

function Review({ answer, overtaken = OVERTAKEN }) {
  const hit = answer.clients_affected;
  return html`
    ${answer.isOvertaken && html`<p class="warning">${overtaken}</p>`}
    <p><strong>${totals(answer)}.</strong> ${hit === 0 && !answer.clients_at_risk && !answer.warnings?.length && "No client loses its address."} ${contentsOf(answer)}</p>
    ${warningsOf(answer).map((text) => html`<p class="warning"><${Prose} text=${text} isPreview /></p>`)}
    ${hit > 0 && html`<${Affected} id="affected" total=${hit} affected=${answer.affected} outcome="will not be renewed" />`}
    ${answer.clients_at_risk > 0 && html`<${Affected} id="at-risk" total=${answer.clients_at_risk} affected=${answer.at_risk} outcome="may be lost" />`}
    <${Difference} ...${answer} />`;
}

// An attempt whose answer was lost may have removed what its repetition does not find.
async function sendAtOnce(request, isRepeated) {
  try {
    return await send(request);
  } catch (error) {
    if (isRepeated && error.status === 404) return {};
    throw error;
  }
}

// Resolves to {review} if the user has a difference to look at first, and else to {answer}.
// The daemon recognises an applied change that is sent again with the same version.
async function attempt(change, request, review, isRepeated) {
  if (change.isImmediate) return { answer: await sendAtOnce(request, isRepeated) };
  const base = review?.version ?? change.version;
  const extra = change.overtaken?.extra;
  try {
    const answer = await send(request, { ...(review?.isOvertaken && extra), dry_run: !review, base_version: base });
    return review ? { answer } : { review: answer };
  } catch (error) {
    if (error.status !== 409 || base === undefined) throw error;
    const answer = await send(request, { ...extra, dry_run: true });
    if (answer.version === base) throw error;
    return { review: { ...answer, isOvertaken: true } };
  }
}

// The button that a first click has brought up, or has turned into Apply, must not take the second click.
const ignoreDoubleClick = (event) => event.detail > 1 && event.preventDefault();

function Change({ change }) {
  const { person, caller } = session.use();
  const [{ review, error, isBusy }, setState] = useState({});
  const [asksForName] = useState(!person && !caller?.named && !change.isImmediate);
  const [form, outcome, latest] = [useRef(), useRef(), useRef(0)];
  const isFinal = change.isImmediate || review;
  const isApplying = Boolean(isBusy && isFinal); // too late to cancel
  const isOpen = () => current.get() === change;
  const close = () => isOpen() && current.set(null);

  async function submit(event) {
    event?.preventDefault();
    if (isBusy) return;
    const number = ++latest.current;
    const data = new FormData(form.current);
    if (data.get("person")?.trim()) keepPerson(data.get("person").trim());
    setState({ review, isBusy: true });
    try {
      const result = await attempt(change, await change.request(data), review, error?.isUnanswered);
      if (result.answer) {
        close();
        change.onDone?.(result.answer, data);
        report(change.done, result.answer); // after onDone, which may open another page
        refresh(true);
      } else if (number === latest.current) setState(result);
    } catch (failure) {
      if (failure.isUnanswered) failure.message = isFinal ? UNANSWERED : "No answer came. Try again.";
      if (failure.status === 401) askForToken(false);
      const mayBeMade = failure.isUnanswered || failure.status >= 500;
      const keptReview = mayBeMade && number === latest.current ? review : undefined;
      if (failure.problems && change.onProblems) {
        close();
        change.onProblems(failure.problems);
      } else if (isOpen()) setState({ review: keptReview, error: Object.assign(failure, { entered: Object.fromEntries(data) }) });
      else showNotice(`${change.title}: ${failure.message}`, true);
    }
  }

  // What was reviewed is no longer what would be sent.
  function onInput({ target }) {
    if (target.name === "person") return;
    latest.current++;
    change.isEdited = true;
    setState({});
  }

  function onKeyDown(event) {
    if (event.key === "Enter" && event.repeat) event.preventDefault(); // a held key would skip the review
    if (event.key === "Escape" && (change.isEdited || isApplying)) {
      event.preventDefault();
      if (!isApplying && mayDiscard()) close();
    }
  }

  useEffect(() => {
    if (!change.isImmediate && (change.isReady || !change.fields)) submit();
  }, []);
  useEffect(() => {
    const wrong = form.current.querySelector("[aria-invalid]");
    const isPinned = form.current.querySelector(".fields"); // by the style sheet
    if (wrong) wrong.focus();
    else if ((error || review) && !isPinned) outcome.current.scrollIntoView({ block: "nearest" });
  }, [review, error]);
  const isRisky = isFinal && (change.isDestructive || review?.clients_affected > 0 || review?.clients_at_risk > 0 || review?.warnings?.length > 0);
  return html`
    <${Dialog} id="change" title=${change.title} onClose=${close} onKeyDown=${onKeyDown}>
      <form ref=${form} onSubmit=${submit} onInput=${onInput}>
        <p class="quiet"><${Prose} text=${change.help} /></p>
        ${change.fields?.(error)}
        ${asksForName && html`<${Input} label="Your name, for the change log" name="person" placeholder="optional" maxlength="64" />`}
        <div class="decision">
          <div ref=${outcome} class="outcome">
            <div id="review" role="status">${review && html`<${Review} answer=${review} overtaken=${change.overtaken?.text} />`}</div>
            <p class="error" role="alert">${error?.message.replace(" (--prune)", "").split("\n").map((line, at) => html`${at > 0 && "\n"}<${Prose} text=${line} />`)}</p>
            ${error && change.offer?.(error)}
          </div>
          <div class="actions">
            <button type="button" disabled=${isApplying} onClick=${close}>Cancel</button>
            <button type="submit" class=${isRisky ? "danger" : "primary"} aria-disabled=${Boolean(isBusy)} onClick=${ignoreDoubleClick}>
              ${isBusy ? "Working…" : isFinal ? change.action : "Review"}
            </button>
          </div>
        </div>
      </form>
    <//>`;
}

export function ChangeDialog() {
  const change = current.use();
  return change && html`<${Change} key=${change.key} change=${change} />`;
}
