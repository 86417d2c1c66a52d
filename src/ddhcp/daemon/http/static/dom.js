// DOM helpers. Values are only ever inserted as text, so client-supplied strings cannot become markup.

import { plain } from "./format.js";

export const byId = (id) => document.getElementById(id);

export function element(name, attributes = {}, ...children) {
  const node = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (value === null || value === undefined || value === false) continue;
    node.setAttribute(key, value === true ? "" : String(value));
  }
  node.append(...children);
  return node;
}

export function button(text, onClick, attributes = {}) {
  const node = element("button", { type: "button", ...attributes }, text);
  node.addEventListener("click", onClick);
  return node;
}

// One line of text that is cut off with an ellipsis; the tooltip has all of it.
export const clipped = (name, text, classes = "") =>
  element(name, { class: `clip ${classes}`, title: plain(text) }, plain(text));

export function setText(id, text) {
  if (byId(id).textContent !== text) byId(id).textContent = text;
}

export function setNote(id, text) {
  setText(id, text);
  byId(id).hidden = !text;
}

export function setPill(id, state, text) {
  byId(id).dataset.state = state;
  setText(id, text);
}

const rendered = new Map();
const accessibleName = (node) => node.getAttribute("aria-label") ?? node.textContent;

// Renders rows into a container, unless they are unchanged. The focused button keeps the focus.
export function renderList(id, rows, renderRow) {
  const data = JSON.stringify(rows);
  if (rendered.get(id) === data) return;
  rendered.set(id, data);
  const container = byId(id);
  const focused = container.contains(document.activeElement) && accessibleName(document.activeElement);
  container.replaceChildren(...rows.map(renderRow));
  const successor = [...container.querySelectorAll("button")].find((node) => accessibleName(node) === focused);
  successor?.focus({ preventScroll: true });
}

// Sets the [label, value] options of a select. Fires "change" if the selected option is gone.
export function renderOptions(id, options) {
  const selected = byId(id).value;
  renderList(id, options, ([label, value]) => new Option(label, value, false, value === selected));
  if (byId(id).value !== selected) byId(id).dispatchEvent(new Event("change"));
}
