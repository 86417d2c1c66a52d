// People type names such as "Kitchen speaker", which DHCP and DNS cannot carry.

import { status } from "./data.js";

const MAX_LENGTH = 63; // RFC 1035 2.3.4
const ACCEPTED = /^[!-~]*$/; // as in daemon/api/edit_rules.py

// A server without the swarm key refuses a reservation that contains a label.
export const mayLabelReservations = () => status.get().data?.key?.mode === "strict";

function hostNameOf(text) {
  const letters = text.toLowerCase().normalize("NFKD").replace(/[\p{M}'’]/gu, "").replaceAll("ß", "ss");
  return letters.replace(/[^a-z0-9]+/g, "-").slice(0, MAX_LENGTH).replace(/^-|-$/g, "");
}

// Returns the fields of a reservation for a typed name: if need be, a host name like it, with the text as the label.
// The review shows both. If no letter remains, the daemon says what a host name is.
export function nameFields(text) {
  const hostname = hostNameOf(text);
  if (ACCEPTED.test(text) || !hostname) return { hostname: text };
  return mayLabelReservations() ? { hostname, name: text } : { hostname };
}
