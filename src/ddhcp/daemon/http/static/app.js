// Entry point: decides when each panel is refreshed.

import { get, identify } from "./api.js";
import { refreshChangeLog } from "./change_log.js";
import { refreshClients, showFirstClients } from "./clients.js";
import { followEvents } from "./events.js";
import { PoolMap } from "./map.js";
import { refreshPeers } from "./peers.js";
import { refreshReservations, showFirstReservations } from "./reservations.js";
import "./spreadsheets.js";
import { refreshCharts, refreshStatus } from "./status.js";
import { refreshSubnets } from "./subnets.js";
import { initTheme } from "./theme.js";
import { signIn, token } from "./token.js";

const INTERVAL_MS = { status: 2000, lists: 6000, charts: 10000, configuration: 60000 };
const MIN_PAUSE_MS = 400;
const MAX_PAUSE_MS = 30000;
const PAUSE_FACTOR = 4; // limits each panel to a fifth of the time, however expensive its query is

// Refreshes a panel periodically while the page is visible. Returns a function that requests an extra refresh.
function poll(refresh, intervalMs, maxPauseMs = MAX_PAUSE_MS) {
  let isBusy = false;
  let isRequested = false;

  async function request() {
    isRequested = true;
    if (isBusy) return;
    isBusy = true;
    while (isRequested && !document.hidden) {
      isRequested = false;
      const started = performance.now();
      await refresh().catch(console.warn); // the status panel reports an unreachable daemon
      const pauseMs = Math.min(maxPauseMs, Math.max(MIN_PAUSE_MS, PAUSE_FACTOR * (performance.now() - started)));
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
    isBusy = false;
  }

  setInterval(request, intervalMs);
  return request;
}

const map = new PoolMap((query) => get(`map?${query}`));
let configState = null;

async function refreshStatusAndDependents() {
  const status = await refreshStatus();
  if (!status) return;
  if (map.pool?.network !== status.pool.network) {
    map.setPool(status.pool);
    map.show(null);
  }
  const state = JSON.stringify([status.instance, status.config]);
  if (state !== configState && configState !== null) refreshConfiguration();
  configState = state;
}

const configurationPanels = [refreshReservations, refreshChangeLog].map((each) => poll(each, INTERVAL_MS.configuration));
const refreshConfiguration = () => configurationPanels.forEach((request) => request());
const panels = [
  poll(refreshStatusAndDependents, INTERVAL_MS.status, MIN_PAUSE_MS),
  ...[refreshSubnets, refreshClients, refreshPeers, () => map.refresh()].map((each) => poll(each, INTERVAL_MS.lists)),
];
const refreshPanels = () => panels.forEach((request) => request());

if (token()) signIn(token(), identify).catch(console.warn);
initTheme(() => map.repaint());
// These come before the other panels compete for the daemon's time.
await Promise.all([showFirstClients(), showFirstReservations()]);
refreshConfiguration();
refreshPanels();
poll(refreshCharts, INTERVAL_MS.charts)();
followEvents(refreshPanels, (name) => {
  if (/reload/.test(name)) refreshConfiguration();
  if (/lease|address|block|client|peer|learning|decline|config|reload/.test(name)) refreshPanels();
});
document.addEventListener("visibilitychange", refreshPanels);
// The user's own changes are shown without a pause.
document.addEventListener("changed", () => {
  for (const refresh of [refreshStatus, refreshSubnets, refreshChangeLog]) refresh().catch(console.warn);
  refreshReservations().then(refreshClients, console.warn);
});
