// Keeps the scene of a mesh up to date. Only /nodes makes the daemon ask other nodes; the leases are a by-product.

import { get, withQuery } from "../api.js";
import { EVERY_MS, poll } from "../data.js";
import { shared, useLayoutEffect } from "../view.js";
import { emptyScene, isMissing, withLeases, withNodes, withStranded } from "./scene.js";

export const MAX_LISTED = 1000; // nodes, and devices: one page of the API
// As in daemon/http/nodes.py, which has no news sooner.
const PAUSE_PER_NODE_MS = 200;
const MAX_PAUSE_MS = 60000;
const PAUSE_PER_DEVICE_MS = 60; // the browser's own traffic may cross the mesh too
const WAIT_MS = 2000;
const MAX_WAITS = 15;

const watched = shared({}); // {scene, mesh, leasesAt, error}; outlasts a visit to another page

export const familyOf = ({ addresses }) => (addresses.subnets ? 4 : 6); // both would show most devices twice

function intervalMs(nodes, devices) {
  const pauseMs = Math.min(MAX_PAUSE_MS, Math.max(PAUSE_PER_NODE_MS * nodes, PAUSE_PER_DEVICE_MS * devices));
  return EVERY_MS * (Math.floor(pauseMs / EVERY_MS) + 1);
}

const getNodes = () => get(withQuery("nodes", { sort: "name", limit: MAX_LISTED }));
const getLeases = (family, limit) => get(withQuery("clients", { quick: true, state: "leased", family, limit }));
const getEnded = (family) => get(withQuery("clients", { ended: true, family, sort: "left", descending: true, limit: MAX_LISTED }));

// A large mesh may answer more slowly than /nodes waits. Its answers must not lie unread for a whole interval.
async function answeredNodes(family) {
  const first = await getNodes();
  let waits = 0;
  for (; waits < MAX_WAITS && (await getLeases(family, 1)).nodes.waiting > 0; waits++) {
    if (!watched.get().scene) onResult({ data: first }); // the tiles need not wait for their devices
    await new Promise((resolve) => setTimeout(resolve, WAIT_MS));
  }
  return waits > 0 ? getNodes() : first;
}

async function load(family, everyMs) {
  const startedAt = performance.now();
  const { leasesAt = -Infinity } = watched.get();
  if (startedAt - leasesAt < everyMs - EVERY_MS) return getNodes();
  const { nodes, mesh } = await (everyMs > EVERY_MS ? answeredNodes(family) : getNodes());
  const { clients } = await getLeases(family, MAX_LISTED);
  // Ended leases cost the mesh a longer query, so a page asks only for what has happened before it was opened.
  const isLate = leasesAt === -Infinity && nodes.some(isMissing);
  const { clients: ended = [] } = isLate ? await getEnded(family) : {};
  return { nodes, mesh, clients, ended, startedAt };
}

function onResult({ data, error }) {
  if (error) return watched.set({ ...watched.get(), error });
  const now = Date.now() / 1000;
  let { scene = emptyScene(now), leasesAt } = watched.get();
  scene = withNodes(scene, data.nodes, now);
  if (data.clients) {
    scene = withLeases(scene, data.clients, data.clients.length === MAX_LISTED, now);
    scene = withStranded(scene, data.ended);
    leasesAt = data.startedAt;
  }
  return watched.set({ scene, mesh: data.mesh, leasesAt });
}

// Takes the status. Returns {scene, mesh: the count of nodes that agrees with the scene, error, everyMs}.
export function useScene({ mesh, addresses, ipv6 }) {
  const family = familyOf({ addresses });
  const everyMs = intervalMs(mesh.nodes, addresses.used || (ipv6?.addresses.used ?? 0));
  // A node that the status starts or ceases to miss does not wait for the next interval.
  useLayoutEffect(() => poll(() => load(family, everyMs), onResult, { everyMs }), [family, everyMs, mesh.text]);
  return { ...watched.use(), everyMs };
}
