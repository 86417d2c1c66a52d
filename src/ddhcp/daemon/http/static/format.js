// Format values for display.

const UNITS = [["d", 86400], ["h", 3600], ["m", 60], ["s", 1]];
export const INFINITE_S = 2 ** 30; // an infinite lease has 2^32 - 1 seconds (RFC 2131 3.3), which a peer reports as 2^31 - 1
const MAX_LISTED = 8;
const OUT_OF_CONTACT = ["interrupted", "unreachable", "silent"]; // as different parts of the API call such a server

// Makes control characters and direction marks in untrusted text visible. A joiner within an emoji stays.
export const plain = (value) =>
  String(value ?? "–").replace(
    /(?!(?<=[\p{ExtPict}\p{EMod}]\ufe0f?)\u200d\p{ExtPict})[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/gu,
    (char) => "\\u" + char.codePointAt(0).toString(16).padStart(4, "0"),
  );

export const count = (value) => (Number.isFinite(value) ? value.toLocaleString("en") : "–");
export const plural = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
export const nodeName = (node) => plain(node.name || node.address);
export const serverState = (state) => (OUT_OF_CONTACT.includes(state) ? "missing" : plain(state));
export const ipv4Number = (text) => text.split(".").reduce((sum, part) => sum * 256 + Number(part), 0);

export function shortList(values, leftOut = 0) {
  const more = Math.max(0, values.length - MAX_LISTED) + leftOut;
  return values.slice(0, MAX_LISTED).join(", ") + (more > 0 ? ` and ${count(more)} more` : "");
}

export function duration(seconds) {
  if (seconds === null || seconds === undefined) return "–";
  if (seconds >= INFINITE_S) return "infinite";
  const total = Math.max(0, Math.round(seconds));
  if (total < 60) return `${total}s`;
  const [[unit, size], [subunit, subsize]] = UNITS.filter(([, length]) => total >= length);
  const rest = Math.floor((total % size) / subsize);
  return `${Math.floor(total / size)}${unit}${rest ? ` ${rest}${subunit}` : ""}`;
}

export function dateAndTime(unixTime) {
  const at = new Date(1000 * unixTime);
  return `${at.toLocaleDateString("en-CA")} ${at.toLocaleTimeString("en-GB", { timeStyle: "short" })}`;
}
