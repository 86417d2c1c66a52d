// The first page: whether devices get addresses, whether they would after a failure, and what needs attention.

import { get, send } from "../api.js";
import { isInMesh, partnersOf, refresh, status, useData } from "../data.js";
import { count, dateAndTime, plain, plural, shortList } from "../format.js";
import { Glance, Summary } from "../mesh/glance.js";
import { Partners } from "../mesh/partners.js";
import { Action, Head, Loading, Panel } from "../parts.js";
import { Problem } from "../remedies.js";
import { href } from "../route.js";
import { figureText, Sparkline } from "../sparkline.js";
import { html, shared, useEffect, useState } from "../view.js";
import { leaseCounts } from "./servers.js";
import { allSubnets, byUrgency, SubnetTable } from "./subnets.js";

const MAX_SUBNETS = 8;
const RECHECK_S = 60; // while findings are shown: a router or DNS server can be mended without a trace in the status
const SILENT = {
  devices: { text: "This server is not responding." },
  failover: { headline: "Unknown", text: "This page cannot tell whether another server serves the devices." },
};

const checking = shared({}); // {isRunning, isRepeated: this tab has asked for a check, and keeps its findings fresh}

async function runCheck() {
  if (checking.get().isRunning) return;
  checking.set({ isRunning: true });
  let isRepeated = false;
  try {
    await send({ method: "POST", path: "check" });
    status.set({ data: await get("status"), at: Date.now() / 1000 });
    refresh(true);
    isRepeated = true;
  } finally {
    checking.set({ isRepeated });
  }
}

function CheckResult({ check: { servers, subnets, findings, time, outdated, untested }, problems }) {
  const names = servers.map(({ name, state }) => plain(name) + (state === "checked" ? "" : ` (${state})`));
  const nothing = problems.length ? "nothing further found" : "nothing found";
  const result = findings.length ? plural(findings.length, "finding") : nothing;
  const text = outdated
    ? `The check of ${dateAndTime(time)} is outdated.${findings.length ? " It had found:" : ""}`
    : `Checked ${plural(subnets, "subnet")} on ${shortList(names)} at ${dateAndTime(time)}: ${result}. ${untested ?? ""}`.trim();
  return html`<p id="check-result">${text}</p>`;
}

const ProblemList = ({ id, problems, networks }) => problems.length > 0 && html`
  <ul id=${id} class="problems">${problems.map((problem) => html`<${Problem} problem=${problem} networks=${networks} />`)}</ul>`;

// The figures come from the status, because the last sample lags behind the list of devices. So each line ends with its
// figure. That point is dated by the server's clock, like the samples.
function Charts({ data }) {
  const { data: { samples = [], every_s: interval } = {} } = useData("history", { everyMs: 10000 });
  const total = (sample, name) => sample[name] + sample[`${name}6`];
  const rates = samples.slice(1).map((sample, at) => {
    const seconds = sample.time - samples[at].time;
    const requests = total(sample, "requests") - total(samples[at], "requests");
    return [sample.time, requests < 0 || seconds > 3 * interval ? null : requests / seconds];
  });
  const series = (name, figure) => [...samples.map((sample) => [sample.time, sample[name]]), [(samples.at(-1)?.time ?? 0) + interval / 2, figure]];
  const [leases4, leases6] = leaseCounts(data);
  // [title, figure, points, note]
  const charts = [
    ["Leases on this server", leases4 + leases6, series("served", leases4 + leases6), data.ipv6 && `${count(leases4)} IPv4, ${count(leases6)} IPv6`],
    data.addresses.size > 0 && ["Free IPv4 addresses", data.addresses.available, series("available", data.addresses.available)],
    ["Requests per second", rates.at(-1)?.[1] ?? null, rates],
  ].filter(Boolean);
  return html`
    <div class="cards">
      ${charts.map(([title, figure, points, note]) => html`
        <section class="panel card">
          <h2>${title}${note && ` (${note})`}</h2>
          <p class="big">${figure === null ? "–" : figureText(figure)}</p>
          <${Sparkline} points=${points} label=${`${title} in the last hour`} />
        </section>`)}
    </div>`;
}

const Redundancy = ({ failover, stop, isAlone }) => html`
  <div class="redundancy quiet" data-level=${failover.level ?? "unknown"}>
    <p><strong id="verdict" role="status">${failover.headline}</strong> <span id="verdict-detail">${failover.text}</span>
      ${isAlone && html` <a href=${href("servers")}>Add a server</a>`}</p>
    ${stop && html`<p id="stop">This server is ${stop.safe ? "safe" : "not safe"} to stop now. ${plain(stop.reason)}</p>`}
  </div>`;

// One server's charts would be mistaken for the totals, so they are folded away.
function ThisServer({ data, title, children }) {
  const [isOpen, setOpen] = useState(false);
  return html`
    <details class="panel own" onToggle=${({ target }) => setOpen(target.open)}>
      <summary>${title}</summary>
      ${children}
      ${isOpen && html`<${Charts} data=${data} />`}
    </details>`;
}

export function Overview() {
  const current = status.use();
  const { isRunning, isRepeated } = checking.use();
  const loaded = useData("subnets");
  const subnets = byUrgency(allSubnets(loaded.data));
  const networks = subnets.map(({ network }) => network);
  const { devices = { text: "…" }, failover = {}, level, stop, check } = current.error ? SILENT : current.data ?? {};
  const problems = (!current.error && current.data?.attention) || [];
  const findings = check?.findings ?? [];
  useEffect(() => {
    if (isRepeated && findings.length > 0 && (check.outdated || check.age_s > RECHECK_S)) runCheck().catch(console.warn);
  }, [current]);
  const isMesh = isInMesh(current.data) && current.data.mesh !== null; // null until a second node is known
  const Top = isMesh ? Glance : (current.data && Partners) ?? Summary;
  const service = html`<p id="service" role="status">${plain(devices.text)}</p>`;
  const showsStop = stop?.safe || !current.data?.alone; // that a single server is not safe to stop is no news
  const redundancy = failover.headline && html`<${Redundancy} failover=${failover} stop=${showsStop && stop} isAlone=${!current.error && current.data.alone} />`;
  // The redundancy of a mesh node would repeat each fault of the mesh, unless the node has a failover partner.
  const foldsRedundancy = isMesh && partnersOf(current.data).length === 0;
  const replication = problems.length === 0 && html`<p class="quiet small">${failover.text}</p>`;
  const folded = foldsRedundancy ? "This node: its copies of leases, its load, and whether it is safe to stop" : "Charts of the last hour";
  return html`
    <${Head} title="Overview">
      <${Action} class="primary" run=${runCheck} aria-disabled=${Boolean(isRunning)}>${isRunning ? "Checking…" : "Check now"}<//>
    <//>
    <${Top} data=${current.data} isOffline=${Boolean(current.error)} level=${level}
      verdict=${[service, foldsRedundancy ? replication : redundancy]}>
      <${ProblemList} id="problems" problems=${problems} networks=${networks} />
      <div role="status">${check && html`<${CheckResult} check=${check} problems=${problems} />`}</div>
      <${ProblemList} id="findings" problems=${findings} networks=${networks} />
    <//>
    <${Panel} title="Subnets" tools=${subnets.length > MAX_SUBNETS && html`<a href=${href("subnets")}>All ${count(subnets.length)}</a>`}>
      ${loaded.data ? html`<${SubnetTable} subnets=${subnets.slice(0, MAX_SUBNETS)} />` : html`<${Loading} ...${loaded} />`}
    <//>
    ${current.data && html`<${ThisServer} data=${current.data} title=${folded}>${foldsRedundancy && redundancy}<//>`}`;
}
