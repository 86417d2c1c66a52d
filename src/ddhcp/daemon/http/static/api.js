// Requests to the JSON API.

export const API = "api/v1/";
export const SLOW_TIMEOUT_MS = 60000;
const TIMEOUT_MS = 8000;

async function request(path, options, timeoutMs) {
  // Resolved against the origin, because fetch() rejects URLs that inherit credentials from the page's address.
  const url = new URL(API + path, location.origin + location.pathname);
  let response;
  try {
    response = await fetch(url, { ...options, signal: AbortSignal.timeout(timeoutMs), cache: "no-store" });
  } catch {
    throw new Error("The daemon is not responding.");
  }
  if (response.ok) return response.json();
  const body = await response.json().catch(() => null); // a reverse proxy's error page is not JSON
  throw Object.assign(new Error(body?.error?.text ?? `HTTP ${response.status}`), { status: response.status });
}

export const get = (path, timeoutMs = TIMEOUT_MS) => request(path, {}, timeoutMs);

export const send = ({ method, path, body }, token) =>
  request(path, { method, body: JSON.stringify(body), headers: { authorization: `Bearer ${token}` } }, SLOW_TIMEOUT_MS);
