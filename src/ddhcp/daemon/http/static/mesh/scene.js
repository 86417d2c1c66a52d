// Derives where devices are, and what has happened, from successive lists of nodes and leases.
//
// A scene is {nodes, devices, events, isPartial, since}. Only the open page has it: no server records movements.
// `devices` is null until the first leases arrive. Times are seconds of the browser's clock.

import { nodeName, plain } from "../format.js";

const MAX_EVENTS = 7;
const SAME_RENEWAL_S = 2; // by which rounding and transit can make two answers date one renewal differently

export const isMissing = (node) => node.state === "missing";
export const emptyScene = (now) => ({ nodes: new Map(), devices: null, events: [], isPartial: false, since: now });

const latest = (events) => events.toSorted((a, b) => b.time - a.time).slice(0, MAX_EVENTS);
const nameOf = (lease, id) => plain(lease.label || lease.hostname || lease.mac || id);

// Nodes that vanish or return together, as in a split, make one event.
export function withNodes(scene, rows, now) {
  const nodes = new Map(rows.filter((node) => node.state !== "gone").map((node) => [node.address, node]));
  const changed = { lost: [], back: [], joined: [] };
  for (const node of nodes.values()) {
    const before = scene.nodes.get(node.address);
    if (before && isMissing(before) !== isMissing(node)) changed[isMissing(node) ? "lost" : "back"].push(nodeName(node));
    if (!before && scene.nodes.size > 0 && !isMissing(node)) changed.joined.push(nodeName(node));
  }
  // A partner's row says when it fell silent, so a page that was opened later can still tell.
  const earlier = scene.nodes.size > 0 ? [] : rows.filter((node) => isMissing(node) && node.silent_s > 0)
    .map((node) => ({ key: node.address, kind: "lost", names: [nodeName(node)], time: now - node.silent_s }));
  const events = Object.entries(changed)
    .filter(([, names]) => names.length > 0)
    .map(([kind, names]) => ({ key: `${kind} ${now}`, kind, names, time: now }));
  return { ...scene, nodes, events: latest([...events, ...earlier, ...scene.events]) };
}

// A device that roams across a split has a lease on each side, and the later renewal tells where the device is.
function latestLeases(leases) {
  const age = (lease) => lease.heard_ago_s ?? Infinity;
  const byDevice = new Map();
  // The last report of a silent node still calls its expired leases "leased".
  for (const lease of leases.filter((each) => each.expires_in_s > 0)) {
    const id = lease.duid ?? lease.client_id ?? lease.mac;
    if (!byDevice.has(id) || age(lease) < age(byDevice.get(id))) byDevice.set(id, lease);
  }
  return byDevice;
}

// Only a renewal moves a device. After a takeover or restart, the nodes may know less than this page has seen.
function isOutdated(device, before) {
  return before.heardAt !== null && (device.heardAt === null || device.heardAt < before.heardAt - SAME_RENEWAL_S);
}

// `isPartial`: the mesh has further leases, so a device that enters the list need not be new.
export function withLeases(scene, leases, isPartial, now) {
  const here = [...scene.nodes.values()].find((node) => node.state === "this node");
  const devices = new Map();
  const events = [];
  for (const [id, lease] of latestLeases(leases)) {
    const before = scene.devices?.get(id);
    const device = {
      id,
      name: nameOf(lease, id),
      address: lease.address,
      node: lease.node && scene.nodes.get(lease.at ?? here?.address),
      heardAt: lease.heard_ago_s === null ? null : now - lease.heard_ago_s,
      move: before?.move,
    };
    if (!device.node || (before && isOutdated(device, before))) {
      devices.set(id, before ?? { ...device, heardAt: null });
      continue;
    }
    const event = { key: `${id} ${now}`, name: device.name, address: device.address, to: device.node, time: now - (lease.there_s ?? 0) };
    if (before?.heardAt && before.node.address !== device.node.address) {
      device.move = { ...event, kind: "moved", from: before.node, isKept: before.address === device.address, noticedAt: now };
      events.push(device.move);
    }
    const isNew = !before && lease.there_s !== null && event.time > scene.since;
    if (isNew && scene.devices && !isPartial && !scene.isPartial) events.push({ ...event, kind: "new" });
    devices.set(id, device);
  }
  return { ...scene, devices, isPartial, events: latest([...events, ...scene.events]) };
}

// On a LAN, any server answers any device, so only arrivals are news. The first list tells who has come last to a server.
export function withArrivals(scene, leases, now) {
  const devices = latestLeases(leases);
  const events = [...devices].filter(([id, lease]) => !scene.devices?.has(id) && lease.there_s !== null).map(([id, lease]) => ({
    key: `${id} ${now}`,
    kind: "served",
    name: nameOf(lease, id),
    address: lease.address,
    to: { name: lease.node },
    time: now - lease.there_s,
  }));
  return { ...scene, devices, events: latest([...events, ...scene.events]) };
}

// Returns the number of devices whose node is unknown until they renew.
export const countUnplaced = ({ devices }) => [...devices?.values() ?? []].filter((device) => !device.node).length;

// Returns each node with its `present` devices, and their `number`, which is null if the node does not tell.
export function tilesOf({ nodes, devices, isPartial }) {
  const present = new Map([...nodes.keys()].map((address) => [address, []]));
  for (const device of devices?.values() ?? []) present.get(device.node?.address)?.push(device);
  return [...nodes.values()].map((node) => {
    const own = present.get(node.address);
    return { ...node, present: own, number: isPartial || !devices || node.devices === null ? node.devices : own.length };
  });
}
