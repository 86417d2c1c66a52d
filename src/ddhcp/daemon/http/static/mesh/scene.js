// Derives where devices are, and what has happened, from successive lists of nodes and leases.
//
// A scene is {nodes, devices, events, isPartial, since}. Only the open page has it: no server records movements.
// That of failover partners also has `numbers` of devices by server, and the number of `unplaced` ones.
// `devices` is null until the first leases arrive. Times are seconds of the browser's clock.

import { nodeName, plain } from "../format.js";

const MAX_EVENTS = 50; // more than are shown, so that those in a list of latest leases are recognised again
const SAME_RENEWAL_S = 2; // by which rounding and transit can make two answers date one renewal differently
const STATUS_AGE_S = 3; // by which a partner's row can be older than a list of leases

export const isMissing = (node) => node.state === "missing";
export const emptyScene = (now) => ({ nodes: new Map(), devices: null, events: [], isPartial: false, since: now });

const idOf = (lease) => lease.duid ?? lease.client_id ?? lease.mac;
const nameOf = (lease, id) => plain(lease.label || lease.hostname || lease.mac || id);
const makerOf = ({ label, hostname, maker }) => (label || hostname || !maker ? "" : plain(maker)); // only if nameless

// Returns the newest events. The devices that react to the loss of a node must not push that loss off the list.
export function latest(events, limit = MAX_EVENTS) {
  const sorted = events.toSorted((a, b) => b.time - a.time);
  const ofNodes = sorted.find((event) => event.names);
  const isPushedOff = ofNodes?.kind === "lost" && sorted.indexOf(ofNodes) >= limit;
  return isPushedOff ? [...sorted.slice(0, limit - 1), ofNodes] : sorted.slice(0, limit);
}

// Nodes that vanish or return together, as in a split, make one event.
export function withNodes(scene, rows, now) {
  const nodes = new Map(rows.filter((node) => node.state !== "gone").map((node) => [node.address, node]));
  const changed = { lost: [], back: [], joined: [] };
  for (const node of nodes.values()) {
    const before = scene.nodes.get(node.address);
    if (before && isMissing(before) !== isMissing(node)) changed[isMissing(node) ? "lost" : "back"].push(node);
    if (!before && scene.nodes.size > 0 && !isMissing(node)) changed.joined.push(node);
    // A partner's row says when it fell silent, so a page that was opened later can still tell.
    if (!before && isMissing(node) && node.silent_s > 0) changed.lost.push(node);
  }
  const silentS = (group) => Math.min(...group.map((node) => (isMissing(node) && node.silent_s) || 0));
  const events = Object.entries(changed)
    .filter(([, group]) => group.length > 0)
    .map(([kind, group]) => ({ key: `${kind} ${now}`, kind, names: group.map(nodeName), time: now - silentS(group) }));
  return { ...scene, nodes, events: latest([...events, ...scene.events]) };
}

// A device that roams across a split has a lease on each side, and the later renewal tells where the device is.
function latestLeases(leases) {
  const age = (lease) => lease.heard_ago_s ?? Infinity;
  const byDevice = new Map();
  // The last report of a silent node still calls its expired leases "leased".
  for (const lease of leases.filter((each) => each.expires_in_s > 0)) {
    const id = idOf(lease);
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
      maker: makerOf(lease),
      address: lease.address,
      node: lease.node && scene.nodes.get(lease.at ?? here?.address),
      heardAt: lease.heard_ago_s === null ? null : now - lease.heard_ago_s,
      move: before?.move,
    };
    if (!device.node || (before && isOutdated(device, before))) {
      devices.set(id, before ?? { ...device, heardAt: null });
      continue;
    }
    const event = { key: `${id} ${now}`, name: device.name, maker: device.maker, address: device.address, to: device.node, time: now - (lease.there_s ?? 0) };
    if (before?.heardAt && before.node.address !== device.node.address) {
      // A node may date the arrival too early, but this page has seen the device elsewhere since.
      const time = event.time < before.heardAt ? device.heardAt : event.time;
      device.move = { ...event, time, kind: "moved", from: before.node, isKept: before.address === device.address, noticedAt: now };
      events.push(device.move);
    }
    const isNew = !before && lease.there_s !== null && event.time > scene.since;
    if (isNew && scene.devices && !isPartial && !scene.isPartial) events.push({ ...event, kind: "new" });
    devices.set(id, device);
  }
  // The devices of a missing node stay on its tile after their leases have ended: that is when they lack service.
  for (const [id, device] of scene.devices ?? []) {
    if (!devices.has(id) && scene.nodes.get(device.node?.address)?.state === "missing") devices.set(id, device);
  }
  return { ...scene, devices, isPartial, events: latest([...events, ...scene.events]) };
}

// Adds the devices whose leases have run out since their node fell silent.
export function withStranded(scene, endedLeases) {
  const devices = new Map(scene.devices);
  for (const lease of endedLeases) {
    const [id, node] = [idOf(lease), scene.nodes.get(lease.at)];
    const isStranded = node && isMissing(node) && -lease.expires_in_s < (node.heard_ago_s ?? Infinity);
    if (isStranded && !devices.has(id)) devices.set(id, { id, name: nameOf(lease, id), maker: makerOf(lease), address: lease.address, node, heardAt: null });
  }
  return { ...scene, devices };
}

// On a LAN any server may answer any device, so a change of server is news only while another server is missing.
// A lease does not record its former server, which is therefore named only in a pair.
function arrivalOf(device, lease, hasMoved, servers, now) {
  if (lease.there_s === null) return null;
  const { id, name, maker, address, node } = device;
  const kind = hasMoved ? "kept" : "served";
  const event = { key: `${id} ${kind}`, kind, name, maker, address, to: node, time: now - lease.there_s };
  if (!hasMoved) return event;
  const lost = servers.find((server) => server !== node && isMissing(server) && lease.there_s <= server.silent_s + STATUS_AGE_S);
  return lost && { ...event, from: servers.length === 2 ? lost : null, noticedAt: event.time };
}

// Takes the answer of /latest-leases, for a scene of failover partners.
export function withLatestLeases(scene, { leases, moved, by_node: numbers, unplaced }, now) {
  const servers = [...scene.nodes.values()];
  const here = servers.find((server) => server.state === "this node");
  const devices = new Map();
  const events = new Map(scene.events.map((event) => [event.key, event]));
  for (const [id, lease] of latestLeases(leases)) {
    const device = { id, name: nameOf(lease, id), maker: makerOf(lease), address: lease.address, node: scene.nodes.get(lease.at ?? here.address) };
    const event = device.node && arrivalOf(device, lease, moved.includes(lease.address), servers, now);
    const known = events.get(event?.key);
    // Ages are whole seconds, so a known event keeps its time, or it would swap places with its neighbours.
    if (known && Math.abs(event.time - known.time) <= SAME_RENEWAL_S) event.time = known.time;
    if (event) events.set(event.key, event);
    devices.set(id, { ...device, move: event?.from && event });
  }
  return { ...scene, devices, numbers, unplaced, events: latest([...events.values()]) };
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
