// Requests to the JSON API.

import { askForToken, keepToken, session } from "./session.js";

export const TIMEOUT_MS = 60000;
export const NOT_RESPONDING = "The daemon is not responding.";

function unanswered() {
  throw Object.assign(new Error(NOT_RESPONDING), { isUnanswered: true });
}

// Resolves to the Response. Without `timeoutMs` it may stream forever.
async function request(path, { method = "GET", body, timeoutMs, secret = session.get().token } = {}) {
  // Resolved against the origin, because fetch() rejects URLs that inherit credentials from the page's address.
  const url = new URL(`api/v1/${path}`, location.origin + location.pathname);
  const { person, caller } = session.get();
  const headers = {
    "x-requested-with": "dashboard",
    ...(secret && { authorization: `Bearer ${secret}` }),
    ...(person && !caller?.named && { "ddhcp-user": encodeURIComponent(person) }),
  };
  const response = await fetch(url, { method, body, headers, signal: timeoutMs && AbortSignal.timeout(timeoutMs), cache: "no-store" }).catch(unanswered);
  if (response.ok) return response;
  const failure = await response.json().catch(() => null); // a reverse proxy's error page is not JSON
  const { text = `HTTP ${response.status}`, problems, about } = failure?.error ?? {};
  throw Object.assign(new Error(text), { status: response.status, problems, about, isUnanswered: !failure && response.status >= 500 });
}

// Keeps a token if the daemon knows it, and resolves to whether it does.
export async function signIn(secret) {
  const caller = await request("token", { timeoutMs: TIMEOUT_MS, secret }).then((response) => response.json(), (error) => {
    if (error.status !== 401) throw error;
  });
  if (caller?.name) keepToken(secret, caller);
  return Boolean(caller?.name);
}

// A GET request that waits for the user to sign in, if reading needs a token.
export async function read(path, options) {
  for (;;) {
    const secret = session.get().token;
    try {
      return await request(path, options);
    } catch (error) {
      if (error.status !== 401) throw error;
      if (secret === session.get().token) await askForToken(true);
    }
  }
}

export const get = async (path, timeoutMs = TIMEOUT_MS) => (await read(path, { timeoutMs })).json();

export function withQuery(path, query) {
  const given = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value !== undefined && value !== "")));
  return given ? `${path}?${given}` : path;
}

// `body` is sent as JSON, unless it is a file. `extra` goes into a JSON body, or else into the query.
export async function send({ method, path, query = {}, body }, extra = {}) {
  const isJson = body !== undefined && !(body instanceof Blob);
  const url = withQuery(path, isJson ? query : { ...query, ...extra });
  const content = isJson ? JSON.stringify({ ...body, ...extra }) : body;
  return (await request(url, { method, body: content, timeoutMs: 2 * TIMEOUT_MS })).json().catch(unanswered);
}

// A plain link could not send the token.
export function saveFile(blob, name) {
  const href = URL.createObjectURL(blob);
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), TIMEOUT_MS);
}
