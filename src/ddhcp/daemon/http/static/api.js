// Requests to the JSON API.

import { askForToken, token } from "./token.js";

export const SLOW_TIMEOUT_MS = 60000;
const TIMEOUT_MS = 8000;

// Resolves to the Response. Without `timeoutMs` it may stream forever.
export async function request(path, { method = "GET", body, timeoutMs, headers = {}, secret = token() } = {}) {
  // Resolved against the origin, because fetch() rejects URLs that inherit credentials from the page's address.
  const url = new URL(`api/v1/${path}`, location.origin + location.pathname);
  let response;
  try {
    response = await fetch(url, {
      method,
      body,
      headers: { ...headers, "x-requested-with": "dashboard", ...(secret && { authorization: `Bearer ${secret}` }) },
      signal: timeoutMs && AbortSignal.timeout(timeoutMs),
      cache: "no-store",
    });
  } catch {
    throw new Error("The daemon is not responding.");
  }
  if (response.ok) return response;
  const failure = await response.json().catch(() => null); // a reverse proxy's error page is not JSON
  throw Object.assign(new Error(failure?.error?.text ?? `HTTP ${response.status}`), { status: response.status });
}

export const identify = async (secret) => (await request("token", { timeoutMs: TIMEOUT_MS, secret })).json();

// A GET request that waits for the user to sign in, if reading needs a token.
export async function read(path, options) {
  for (;;) {
    const secret = token();
    try {
      return await request(path, options);
    } catch (error) {
      if (error.status !== 401) throw error;
      if (secret === token()) await askForToken(identify);
    }
  }
}

export const get = async (path, timeoutMs = TIMEOUT_MS) => (await read(path, { timeoutMs })).json();

// `body` is sent as JSON, unless it is a file.
export async function send({ method, path, body }, secret) {
  const content = body instanceof Blob ? body : JSON.stringify(body);
  return (await request(path, { method, body: content, timeoutMs: 2 * SLOW_TIMEOUT_MS, secret })).json();
}
