// The header, the problem list and the statistics cards.

import { get } from "./api.js";
import { byId, element, renderList, setPill, setText } from "./dom.js";
import { count, duration, plain, plural, round } from "./format.js";
import { renderRedundancy } from "./redundancy.js";
import { sparkline } from "./sparkline.js";

const OFFLINE = "The daemon is not responding. This page shows the last known state and reconnects automatically.";
const narrowScreen = matchMedia("(max-width: 820px)");

let previous = null; // the last reading of the request counter

// Resolves to the status, or to null if the daemon is unreachable.
export async function refreshStatus() {
  let failure = OFFLINE;
  const status = await get("status").catch((error) => {
    if (error.status === 403) failure = error.message;
    return null;
  });
  renderRedundancy(status);
  renderProblems(status?.problems ?? [{ level: "failing", text: failure }]);
  if (status) {
    renderHeader(status);
    renderCards(status);
  } else {
    setPill("health", "failing", "offline");
  }
  return status;
}

function renderHeader(status) {
  const name = plain(status.name ?? status.address ?? status.node_id);
  setText("node", name);
  const isIpv6Only = Boolean(status.ipv6) && !status.addresses.subnets; // the IPv4 pool is then a placeholder
  setText("pool", isIpv6Only ? "IPv6 only" : status.pool.network);
  document.body.classList.toggle("ipv6-only", isIpv6Only);
  document.title = `${status.health === "ok" ? "" : "⚠ "}ddhcp ${name}`;
  if (status.stopping || status.learning) setPill("health", "warning", status.stopping ? "stopping" : "learning");
  else setPill("health", status.health, status.health === "ok" ? "healthy" : status.health);
  setText("version", `ddhcp ${status.version}, up ${duration(status.uptime_s)}, ${status.address ?? status.node_id}`);
}

function problemLine({ level, text }) {
  return element("p", { class: "problem", "data-level": level },
    element("strong", {}, `${level}: `), element("span", {}, plain(text)));
}

// On a phone, problems collapse to one line so that clients stay on the first screen.
function collapsed(problems) {
  const worst = problems.find((problem) => problem.level === "failing") ?? problems[0];
  const summary = `${plural(problems.length, "problem")}: ${plain(worst.text)}`;
  return element("details", { open: byId("problems").firstElementChild?.open },
    element("summary", { class: "problem clip", "data-level": worst.level }, summary), ...problems.map(problemLine));
}

function renderProblems(problems) {
  if (narrowScreen.matches && problems.length) renderList("problems", [problems], collapsed);
  else renderList("problems", problems, problemLine);
}

function renderCards({ pool, blocks, leases, ipv6, peers, registry, statistics, instance }) {
  const [leased, free, waiting] = ["leased", "free", "waiting"].map((name) => leases[name] + (ipv6?.leases[name] ?? 0));
  setText("card-leases", count(leased));
  const parts = [ipv6 && `${count(ipv6.leases.leased)} IPv6`, `${count(free)} spare`, waiting && `${count(waiting)} waiting`];
  setText("sub-leases", parts.filter(Boolean).join(", "));
  setText("card-blocks", count(blocks.ours));
  setText("sub-blocks", `${count(pool.blocks - blocks.free)} of ${count(pool.blocks)} claimed, size ${pool.block_size}`);
  setText("card-peers", count(peers.known));
  const others = registry ? `etcd ${registry.is_away ? "unreachable" : "up"}` : `${count(peers.classic)} classic`;
  setText("sub-peers", `${count(peers.ddhcp)} ddhcp, ${others}`);
  const requests = (statistics["dhcp.recv_pkg"] ?? 0) + (statistics["dhcp6.recv_pkg"] ?? 0);
  const reading = { instance, seconds: performance.now() / 1000, requests };
  if (previous?.instance === instance) {
    const rate = (reading.requests - previous.requests) / (reading.seconds - previous.seconds);
    setText("card-rate", round(Math.max(0, rate)));
  }
  previous = reading;
  setText("sub-rate", `${count(reading.requests)} total, ${plural(statistics["dhcp.send_nak"] ?? 0, "NAK")}`);
}

export async function refreshCharts() {
  const { samples, every_s: interval } = await get("history");
  const total = (sample, name) => sample[name] + (sample[`${name}6`] ?? 0);
  const series = (name) => samples.map((sample) => [sample.time, total(sample, name)]);
  sparkline(byId("spark-leases"), series("leased"), "Leases");
  sparkline(byId("spark-blocks"), series("ours"), "Blocks");
  sparkline(byId("spark-peers"), series("peers"), "Peers");
  const rates = samples.slice(1).map((sample, i) => {
    const seconds = sample.time - samples[i].time;
    const requests = total(sample, "requests") - total(samples[i], "requests");
    return [sample.time, requests < 0 || seconds > 3 * interval ? null : requests / seconds];
  });
  sparkline(byId("spark-rate"), rates, "Requests per second");
}
