// Keeps what a page shows up to date.

import { get } from "./api.js";
import { shared, useLayoutEffect, useState } from "./view.js";

export const EVERY_MS = 6000;
const MIN_PAUSE_MS = 400;
const MAX_PAUSE_MS = 30000;
const PAUSE_FACTOR = 9; // limits each query to a tenth of the time, however expensive it is

const pollers = new Map(); // the interval of each

export const status = shared({}); // {data, error, at: when the data came} of /status

export const partnersOf = ({ redundancy }) => redundancy.peers.filter((peer) => peer.partner);

// Takes the status. Failover partners are no mesh nodes, but together they can be one place of a mesh.
export const isInMesh = (data) => Boolean(data?.mesh_node || (data?.mesh && partnersOf(data).length > 0));

// With `isUrgent`, as after the user's own change, there is no pause first.
export const refresh = (isUrgent) => pollers.forEach((_, request) => request(isUrgent));
// Leases change too often for what is polled rarely, such as the whole configuration.
export const refreshFrequent = () => pollers.forEach((everyMs, request) => everyMs <= EVERY_MS && request(false));
document.addEventListener("visibilitychange", () => refresh(false));

// Calls onResult({data}) or onResult({error}) while the page is visible. Returns the function that ends it.
export function poll(load, onResult, { everyMs = EVERY_MS, minPauseMs = MIN_PAUSE_MS, maxPauseMs = MAX_PAUSE_MS } = {}) {
  let latest = 0;
  let timer = 0;
  let isBusy = false; // loading, or pausing after it
  let isRequested = false;

  async function request(isUrgent) {
    isRequested = true;
    if (!isUrgent && (isBusy || document.hidden)) return;
    const number = ++latest;
    const started = performance.now();
    [isBusy, isRequested] = [true, false];
    clearTimeout(timer);
    const result = await load().then((data) => ({ data }), (error) => ({ error }));
    if (number !== latest) return;
    onResult(result);
    const pauseMs = Math.min(maxPauseMs, Math.max(minPauseMs, PAUSE_FACTOR * (performance.now() - started)));
    timer = setTimeout(() => {
      isBusy = false;
      if (isRequested) request(false);
    }, pauseMs);
  }

  const interval = setInterval(() => request(false), everyMs);
  pollers.set(request, everyMs);
  request(true);
  return () => {
    latest++;
    clearTimeout(timer);
    clearInterval(interval);
    pollers.delete(request);
  };
}

// Returns {data, error, isStale} for an API path. The last data stays during an error and while another path loads.
// `firstPath` is a quick request whose answer stands in until the whole one has arrived; it is marked as stale.
export function useData(path, { firstPath, ...timing } = {}) {
  const [state, setState] = useState({});
  useLayoutEffect(() => {
    if (!path) return undefined;
    let stop = null;
    let isOver = false;
    const start = () => {
      if (!isOver) stop = poll(() => get(path), (result) => setState(({ data }) => ({ data, ...result, path })), timing);
    };
    if (firstPath) get(firstPath).then((data) => isOver || setState({ data }), console.warn).then(start);
    else start();
    return () => {
      isOver = true;
      stop?.();
    };
  }, [path]);
  return { ...state, isStale: state.path !== path };
}
