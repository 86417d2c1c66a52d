// Finds the value that applies where a form's field stays empty.

import { get } from "./api.js";
import { duration, ipv4Number, plain } from "./format.js";

// Settings for which the daemon reports what a subnet's clients get, by the key of that report.
const REPORTED = { routers: "routers", "options.routers": "routers", "options.dns-servers": "dns_servers" };

// Returns [name, text] for each field of an entry. An option is named as in "options.routers".
export const flat = (values) => Object.entries(values).flatMap(([name, value]) =>
  (typeof value === "string" ? [[name, value]] : Object.entries(value).map(([option, text]) => [`${name}.${option}`, text])));

const settingsOf = (entry) => new Map(entry ? [...flat(entry.values), ...flat(entry.local)] : []);
export const readable = (name, text) => (/(time|wait|history)$/.test(name) && /^\d+$/.test(text) ? duration(Number(text)) : text);

function contains(network, address) {
  const [first, length] = network.split("/");
  const offset = ipv4Number(address.trim()) - ipv4Number(first);
  return offset >= 0 && offset < 2 ** (32 - length);
}

// Of a global list, a subnet's clients get the servers of their family, and the routers in their network.
function usable(name, text, network) {
  if (!text || !REPORTED[name] || /^["[]|^false$/.test(text)) return text;
  if (!network) return name.endsWith("routers") ? "" : text;
  const fits = (item) => (name.endsWith("routers") ? contains(network, item) : item.includes(":") === network.includes(":"));
  return text.split(/[, ]+/).filter(fits).join(", ");
}

// Says what applies if no setting does. A server detects these options only on an interface in the subnet.
function lacking(name, isReported) {
  if (isReported) return "none";
  return name.endsWith("routers") ? "none, unless the server is the router" : "the server's own, if reachable";
}

// Resolves to a function of a field's name and the form's {network, address}. It returns the value and its source, or "".
export async function inheritance(form, schema) {
  if (form === "global") return () => "";
  const [global, configured, { subnets }] = await Promise.all(["config/entries?form=global", "config/entries?form=subnet", "subnets"].map((path) => get(path)));
  const forAll = settingsOf(global.entries[0]);
  const defaults = new Map(schema.forms.global.fields.map((field) => [field.name, field.default]));
  return (name, { network = "", address = "" }) => {
    const subnet = subnets.find((each) => each.network === network || address.split(",").some((one) => contains(each.network, one)));
    const own = settingsOf(configured.entries.find(({ key }) => key === `subnet ${subnet?.network}`));
    const ofSubnet = own.get(name) ?? (name === "options.routers" && own.get("routers"));
    const key = name.includes(".") ? name : name === "routers" ? "options.routers" : `dhcp.${name}`;
    const forIpv6 = key.replace(/^options\./, "options6.");
    const isIpv4Only = network.includes(":") && forIpv6 !== key && !REPORTED[name];
    const [text, source] = [
      [form === "subnet" && name === "routers" && own.get("options.routers"), "its option"],
      [form !== "subnet" && ofSubnet, `subnet ${subnet?.name}`],
      [network.includes(":") && forAll.get(forIpv6), "global"],
      [!isIpv4Only && usable(name, forAll.get(key), subnet?.network ?? network), "global"],
      [name === "options.domain-name" && forAll.get("names.domain"), "global"],
      [!ofSubnet && subnet?.[REPORTED[name]]?.join(", "), "detected"],
      [defaults.get(key), "default"],
    ].find(([found]) => found) ?? [];
    if (text) return plain(`${readable(name, text)} (${source})`);
    if (!REPORTED[name] || network.includes(":")) return "";
    if (form !== "subnet" && !subnet) return "as in the device's subnet";
    return lacking(name, subnet?.interfaces.length > 0 && !ofSubnet);
  };
}
