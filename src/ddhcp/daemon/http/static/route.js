// Addresses of pages. They are fragments such as #/devices?search=tv, so they work behind any reverse proxy.

import { shared } from "./view.js";

export function decode(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function parse() {
  const [, page = "", subject = "", query = ""] = location.hash.match(/^#\/([^/?]*)\/?([^?]*)\??(.*)$/) ?? [];
  return { page, subject: decode(subject), query: Object.fromEntries(new URLSearchParams(query)) };
}

export const route = shared(parse());
addEventListener("hashchange", () => route.set(parse()));

export function href(page, subject = "", query = {}) {
  const given = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value)));
  const path = encodeURIComponent(subject).replaceAll("%3A", ":").replaceAll("%2F", "/");
  return `#/${page}${path && `/${path}`}${given && `?${given}`}`;
}

// Changes filters in place, so that Back returns to them, but does not step through them.
export function setQuery(changes) {
  const { page, subject, query } = parse(); // `route` lags behind a navigation, which this must not undo
  history.replaceState(null, "", document.URL.split("#")[0] + href(page, subject, { ...query, ...changes }));
  route.set(parse());
}
