// The parts from which pages are built.

import { status } from "./data.js";
import { count, plain } from "./format.js";
import { href, route, setQuery } from "./route.js";
import { useMayChange } from "./session.js";
import { html, shared, useLayoutEffect, useRef } from "./view.js";

const NOTICE_MS = 8000;

// The head of a page. `tabs`: [page, title] of the pages beside it. The children are its main actions.
export function Head({ title, note, tabs, children }) {
  const { page } = route.use();
  return html`
    <div class="head page-head">
      <div><h1 tabindex="-1">${title}</h1>${note && html`<p class="quiet">${note}</p>`}</div>
      <div class="tools">${children}</div>
    </div>
    ${tabs && html`
      <nav class="tabs" aria-label="Pages of this section">
        ${tabs.map(([each, text]) => html`<a href=${href(each)} aria-current=${each === page ? "page" : null}>${text}</a>`)}
      </nav>`}`;
}

export const Panel = ({ title, tools, children, ...attributes }) => html`
  <section class="panel" ...${attributes}>
    ${title && html`<div class="head"><h2>${title}</h2><div class="tools">${tools}</div></div>`}
    ${children}
  </section>`;

// A button that changes something, so only users who may do that see it. `run` may be asynchronous.
export function Action({ run, children, ...attributes }) {
  return useMayChange() && html`<${Button} run=${run} ...${attributes}>${children}<//>`;
}

export function Button({ run, children, ...attributes }) {
  const onClick = () => Promise.resolve().then(run).catch((error) => showNotice(error.message, true));
  return html`<button type="button" onClick=${onClick} ...${attributes}>${children}</button>`;
}

// A pill with a `level` is a verdict of the server, and holds only while that server answers.
export function Pill({ level, children }) {
  const isOld = Boolean(status.use().error && level);
  return html`<span class="pill" data-level=${isOld ? null : level}>${isOld && "was: "}${children}</span>`;
}

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

// The headings of a table that the page's address sorts. `columns`: [title, sort order, class].
export function SortHeadings({ columns, sort, descending }) {
  const order = (column) => setQuery({ sort: column, descending: column === sort && !descending ? "true" : "" });
  return columns.map(([title, column, size]) => html`
    <th class=${size} aria-sort=${column === sort ? (descending ? "descending" : "ascending") : null}>
      <button type="button" class="plain" onClick=${() => order(column)}>${title}</button>
    </th>`);
}

// Stands for data that has not arrived, and reports a failure to load it.
export function Loading({ data, error }) {
  if (error) return html`<p class="error" role="alert">${plain(error.message)}</p>`;
  return !data && html`<${Empty}>Loading…<//>`;
}

// The button below a long table. The focus goes to the first new row, since the button may vanish.
export function ShowMore({ table, limit, total, onClick }) {
  const firstNew = useRef(null);
  useLayoutEffect(() => {
    const row = firstNew.current && document.querySelectorAll(`#${table} tbody tr`)[firstNew.current];
    if (!row) return;
    firstNew.current = null;
    row.tabIndex = -1;
    row.focus();
  });
  function showMore() {
    firstNew.current = limit;
    onClick();
  }
  return total > limit && html`<button type="button" onClick=${showMore}>Show more</button>`;
}

// By the words that begin a command line: a function of its argument that returns the [text, action] of a button.
export const BUTTONS = {};

function Command({ line, isPreview }) {
  const [, words, argument] = line.match(/^ddhcpctl (.*) (\S+)$/) ?? [];
  if (!useMayChange() || !Object.hasOwn(BUTTONS, words)) return html`<code>${line}</code>`;
  const [text, run] = BUTTONS[words](argument);
  return html`<${Button} class="small" run=${run} disabled=${isPreview} title=${isPreview && "Apply this change first"}>${text}<//>`;
}

// Text of the daemon, in which commands stand between backquotes. `isPreview`: it is about a change that is yet to come.
export const Prose = ({ text, isPreview }) =>
  plain(text).split("`").map((part, at) => (at % 2 ? html`<${Command} line=${part} isPreview=${isPreview} />` : part));

// `rows`: [name, value]. Rows without a value are left out.
export const Facts = ({ rows }) => html`
  <dl class="facts">${rows.map(([name, value]) => value && html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;

// Withheld addresses are left out, so the bar is full when this server has no address left.
export const percentUsed = ({ free, size, available }) => (available ? (100 * (size - free)) / (size - free + available) : 100);

export function Usage({ of, name }) {
  if (!of.size) return html`<p class="usage quiet small">No dynamic addresses, ${count(of.reservations ?? 0)} reserved</p>`;
  const percent = percentUsed(of);
  const notFree = Number.isSafeInteger(of.size) ? of.size - of.used - of.free : 0;
  const size = of.size >= 1e12 ? of.size.toExponential(0) : count(of.size);
  return html`
    <div class="usage">
      <div class="meter" role="meter" aria-label=${`Use of ${name}`} aria-valuenow=${Math.floor(percent)} data-level=${of.level}>
        <div style=${{ width: `${Math.ceil(percent)}%` }} />
      </div>
      <p class="quiet small">${count(of.used)} of ${size} used${notFree > 0 && `, ${count(notFree)} not free yet`}${of.reservations > 0 && `, plus ${count(of.reservations)} reserved`}</p>
      ${of.free > of.available && html`<p class="quiet small">${count(of.available)} free, ${count(of.free - of.available)} withheld</p>`}
      ${of.kept > 0 && html`<p class="quiet small" title="While a server is missing, no other device gets these addresses">Of the unused, ${count(of.kept)} kept for absent devices</p>`}
    </div>`;
}

// A change may remove the button that led to it, also a moment later. Its row or the heading then gets the focus.
function returnFocus(opener) {
  const link = opener?.closest("tr")?.querySelector("a");
  const toHeading = () => (link?.isConnected ? link : document.querySelector("h1"))?.focus({ preventScroll: true });
  if (!opener?.isConnected) return toHeading();
  const observer = new MutationObserver(() => {
    if (document.activeElement === opener) return;
    observer.disconnect();
    if (!opener.isConnected && document.activeElement === document.body) toHeading();
  });
  observer.observe(document.body, { childList: true, subtree: true });
  return opener.focus();
}

// A modal dialog that is open for as long as it is rendered. Without `onClose`, the user cannot close it.
export function Dialog({ title, onClose, children, ...attributes }) {
  const dialog = useRef();
  useLayoutEffect(() => {
    const [node, opener] = [dialog.current, document.activeElement];
    node.showModal();
    return () => {
      node.close();
      returnFocus(opener);
    };
  }, []);
  const closed = ({ target }) => target.isConnected && (onClose ? onClose() : target.showModal());
  return html`
    <dialog ref=${dialog} aria-label=${title} onClose=${closed} ...${attributes}><h2>${title}</h2>${children}</dialog>`;
}

const notice = shared(null);
let noticeTimer = 0;

// A notice belongs to the page on which it was shown. That may be the page to which a change has just led.
addEventListener("hashchange", () => notice.get()?.shownAt !== location.hash && notice.set(null));

// A warning stays until it is dismissed, or its page is left.
export function showNotice(text, isWarning) {
  clearTimeout(noticeTimer);
  notice.set({ text, level: isWarning ? "warning" : "ok", shownAt: location.hash });
  if (!isWarning) noticeTimer = setTimeout(() => notice.set(null), NOTICE_MS);
}

export const dismissNotice = (text) => notice.get()?.text.endsWith(text) && notice.set(null);

export function Notice() {
  const shown = notice.use();
  return html`
    <div role="status">
      ${shown && html`
        <div id="notice" data-level=${shown.level}>
          <p><${Prose} text=${shown.text} /></p>
          <button type="button" class="plain" aria-label="Dismiss" onClick=${() => notice.set(null)}>✕</button>
        </div>`}
    </div>`;
}
