// Shows the difference that a change makes to the shared configuration.

import { count, plain } from "./format.js";
import { readable } from "./inherited.js";
import { html } from "./view.js";

const MAX_SHOWN = 200;
const CONTEXT = 40; // words and separators around a change

export function totals({ counts }) {
  const parts = Object.entries(counts).filter(([, number]) => number).map(([what, number]) => `${count(number)} ${what}`);
  return parts.join(", ") || "No changes";
}

// Leaves out the long unchanged stretches of a value such as the order of 500 subnets.
function abridged(parts) {
  const isKept = parts.map((_, at) => at < CONTEXT || parts.slice(at - CONTEXT, at + CONTEXT).some((part) => typeof part !== "string"));
  return parts.map((part, at) => (isKept[at] ? part : isKept[at - 1] && " … "));
}

// A list can be long, so the words that the other version lacks are marked.
function Line({ sign, name, value, other }) {
  const words = (text) => plain(text).split(/([ ,[\]]+)/);
  const known = new Set(words(other ?? value));
  const parts = words(value).map((word, at) => (at % 2 || known.has(word) ? word : html`<mark>${word}</mark>`));
  return value !== null && html`
    <li data-sign=${sign}>
      ${sign} ${plain(name)}: ${other === null ? parts : abridged(parts)}
    </li>`;
}

// The seconds stay, since the readable form is rounded.
const withUnit = (name, text) => (readable(name, text) === text ? text : `${text} (${readable(name, text)})`);

export const withDevice = (text, device) => (device ? `${text} (${device})` : text);

function headingOf({ key, device, before, after }) {
  const [, part, subject] = key.match(/^(ipv6 )?(.*)$/s);
  const [kind, ...name] = subject.split(" ");
  if (!name.length) return "Global settings";
  if (kind === "order") return `Order of the ${name[0] === "class" ? "classes" : "subnets"}`;
  if (kind === "label" || kind === "deny") return withDevice(`Device ${name[0]}`, device);
  const note = part ? ", IPv6" : before === null ? ", new" : after === null ? ", deleted" : "";
  return withDevice(subject[0].toUpperCase() + subject.slice(1), device) + note;
}

export function Difference({ changes, changes_left_out: leftOut }) {
  const shown = changes.slice(0, MAX_SHOWN);
  const more = changes.length - shown.length + leftOut;
  return html`
    <ul class="difference">
      ${shown.map((change, at) => html`
        ${(!at || headingOf(change) !== headingOf(shown[at - 1])) && html`<li class="subject">${plain(headingOf(change))}</li>`}
        ${change.fields.map(({ name, title, before, after, default: usual }) => html`
          <${Line} sign="−" name=${title} value=${withUnit(name, before)} other=${withUnit(name, after)} />
          <${Line} sign="+" name=${title} value=${usual ? `${readable(name, usual)} (default)` : withUnit(name, after)} other=${withUnit(name, before)} />`)}`)}
      ${more > 0 && html`<li>… and ${count(more)} more</li>`}
    </ul>`;
}
