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

// Nodes that vanish or return together, as in a split, make one event.
export function withNodes(scene, rows, now) {
  const nodes = new Map(rows.filter((node) => node.state !== "gone").map((node) => [node.address, node]));
  const changed = { lost: [], back: [], joined: [] };
  for (const node of nodes.values()) {
    const before = scene.nodes.get(node.address);
    if (before && isMissing(before) !== isMissing(node)) changed[isMissing(node) ? "lost" : "back"].push(nodeName(node));
    if (!before && scene.nodes.size > 0 && !isMissing(node)) changed.joined.push(nodeName(node));
  }
  const events = Object.entries(changed)
    .filter(([, names]) => names.length > 0)
    .map(([kind, names]) => ({ key: `${kind} ${now}`, kind, names, time: now }));
  return { ...scene, nodes, events: latest([...events, ...scene.events]) };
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

// Only a renewal moves a device. After a takeover or restart, a lease has no time of renewal, and names its owner.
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
      name: plain(lease.label || lease.hostname || lease.mac || id),
      address: lease.address,
      node: lease.node && scene.nodes.get(lease.at ?? here?.address),
      heardAt: lease.heard_ago_s === null ? null : now - lease.heard_ago_s,
      move: before?.move,
    };
    if (!device.node || (before && isOutdated(device, before))) {
      if (before) devices.set(id, before);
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

// Returns each node with its `present` devices, and their `number`, which is null if the node does not tell.
export function tilesOf({ nodes, devices, isPartial }) {
  const present = new Map([...nodes.keys()].map((address) => [address, []]));
  for (const device of devices?.values() ?? []) present.get(device.node.address)?.push(device);
  return [...nodes.values()].map((node) => {
    const own = present.get(node.address);
    return { ...node, present: own, number: isPartial || !devices || node.devices === null ? node.devices : own.length };
  });
}
