// Subnet utilisation, the subnet selectors, and the subnet form.

import { get, SLOW_TIMEOUT_MS } from "./api.js";
import { openForm, showNotice } from "./change.js";
import { button, byId, clipped, element, renderList, renderOptions, setNote } from "./dom.js";
import { count, duration, plain } from "./format.js";

const WARNING_PERCENT = 80;
const CRITICAL_PERCENT = 95;
const LABELS = {
  ranges: "Address ranges", routers: "Routers", dns_servers: "DNS servers", lease_time: "Lease time", relays: "Relay agents",
};
const NEW_PLACEHOLDERS = { ranges: "the whole network", relays: "none: a node has an interface in this network" };

let networks = [];

const label = ({ name, network }) => (name && name !== network ? `${network} ${plain(name)}` : network);
const percentUsed = ({ free, size }) => (size ? (100 * (size - free)) / size : 0);
const splitList = (text) => text.replace(/\s*[-–]\s*/g, "-").split(/[\s,;]+/).filter(Boolean);
const toSetting = ([name, text]) => [name, name === "lease_time" ? text : splitList(text)];

export async function refreshSubnets() {
  const { subnets, subnets6 } = await get("subnets", SLOW_TIMEOUT_MS);
  networks = [...subnets, ...subnets6].map((subnet) => subnet.network);
  const rows = [...subnets, ...subnets6.flatMap(withPrefixPools)];
  // The list scrolls, so nearly full subnets go first.
  const urgency = (subnet) => Math.max(WARNING_PERCENT - 1, percentUsed(subnet));
  renderList("subnets", rows.toSorted((a, b) => urgency(b) - urgency(a)), subnetRow);
  setNote("subnets-empty", rows.length ? "" : "This node serves no subnet.");
  const option = (subnet) => [label(subnet), subnet.network];
  renderOptions("subnet-filter", [["All subnets", ""], ...rows.map(option)]);
  renderOptions("map-network", subnets.map(option));
}

export const hasIpv6 = () => networks.some((network) => network.includes(":"));

// A prefix pool is shown like a subnet, below the one in which it is delegated.
const withPrefixPools = (subnet) => [subnet, ...subnet.prefix_pools.map((pool) => ({
  ...pool, network: pool.prefix, name: `in /${pool.length}`, ranges: [`delegated in ${subnet.network}`],
  lease_time_s: subnet.lease_time_s, parent: subnet,
}))];

function meter(subnet) {
  const percent = percentUsed(subnet);
  const bar = element("div");
  bar.style.width = `${Math.ceil(percent)}%`;
  return element("div", {
    class: "meter",
    role: "meter",
    "aria-label": `Utilisation of ${subnet.network}`,
    "aria-valuenow": Math.floor(percent),
    "data-state": percent >= CRITICAL_PERCENT ? "failing" : percent >= WARNING_PERCENT ? "warning" : "ok",
  }, bar);
}

function subnetRow(subnet) {
  const details = [subnet.ranges.join(", "), `lease time ${duration(subnet.lease_time_s)}`].filter(Boolean).join(" · ");
  const usage = element("p", { class: "quiet clip" },
    `${count(subnet.size - subnet.free)} of ${count(subnet.size)} used`,
    element("span", { class: "wide" }, ` (${Math.floor(percentUsed(subnet))}%), ${count(subnet.free)} free`));
  return element("li", {},
    element("div", {}, clipped("p", label(subnet)), clipped("p", details, "quiet wide")),
    element("div", {}, meter(subnet), usage),
    button("Edit", () => edit(subnet.parent ?? subnet).catch((error) => showNotice(error.message, true)), {
      "aria-label": `Edit subnet ${subnet.network}`,
    }));
}

async function edit(subnet) {
  const path = `subnets/${subnet.network}`;
  const settings = await get(path);
  const effective = { ...subnet, lease_time: duration(subnet.lease_time_s) };
  const isIpv6 = subnet.network.includes(":"); // its routers advertise themselves
  const asText = (value) => [value ?? []].flat().join(", ").replaceAll(isIpv6 ? "/128" : "/32", "");
  const fields = Object.entries(LABELS).filter(([name]) => !isIpv6 || name !== "routers").map(([name, text]) => {
    const disabled = settings.local.includes(name);
    const value = asText(settings[name]);
    const placeholder = value ? "default" : asText(effective[name]);
    return { name, label: disabled ? `${text} (set in this node's file)` : text, value, placeholder, disabled };
  });
  openForm({
    title: `Edit subnet ${label(subnet)}`,
    help: "Applies to all nodes; clients get the change when they renew. Separate values with commas. "
      + "An empty field uses the default.",
    fields,
    action: "Save",
    done: "Subnet saved.",
    request(values) {
      // Only edited fields are sent, so that a concurrent change to another field survives.
      const edited = Object.entries(values)
        .filter(([name, text]) => text !== asText(settings[name]))
        .map(toSetting);
      return edited.length ? { method: "PATCH", path, body: Object.fromEntries(edited) } : null;
    },
  });
}

byId("add-subnet").addEventListener("click", () => openForm({
  title: "Add a subnet",
  help: "Applies to all nodes. Clients are served on a node's own interface in this network, or through relay agents. "
    + "Separate values with commas.",
  fields: [
    { name: "network", label: "Network", required: true, placeholder: "10.0.5.0/24", pattern: "\\s*[0-9a-fA-F:.]+/[0-9.]+\\s*" },
    ...Object.entries(LABELS).map(([name, text]) => ({ name, label: text, placeholder: NEW_PLACEHOLDERS[name] ?? "default" })),
  ],
  action: "Add",
  done: "Subnet added.",
  request({ network, ...values }) {
    if (networks.includes(network)) throw new Error(`${network} exists already; use its Edit button.`);
    // Empty fields are left out, as they would reset the settings of a subnet that someone has just added.
    const given = Object.entries(values).filter(([, text]) => text).map(toSetting);
    return { method: "PATCH", path: `subnets/${network}`, body: given.length ? Object.fromEntries(given) : { ranges: [] } };
  },
}));
