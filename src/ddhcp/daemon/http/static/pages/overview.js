// The first page: whether devices get addresses, whether they would after a failure, and what needs attention.

import { get, send } from "../api.js";
import { isInMesh, partnersOf, refresh, status, useData } from "../data.js";
import { count, dateAndTime, plain, plural, shortList } from "../format.js";
import { Glance } from "../mesh/glance.js";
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

const check = shared({}); // {isRunning, answer, at, further: the findings that the status lacked, basis}

// What a check's findings depend on, as far as the status shows it.
const basisOf = ({ config, problems }) => JSON.stringify([config.version, problems.map(({ name }) => name)]);

// `kept`: what stays on the page meanwhile.
async function runCheck(kept = {}) {
  if (check.get().isRunning) return;
  check.set({ ...kept, isRunning: true });
  try {
    const { config } = await get("status"); // an edit during the check outdates it too
    const answer = await send({ method: "POST", path: "check" });
    const data = await get("status");
    const isInStatus = ({ name, server }) => !server && data.problems.some((problem) => problem.name === name);
    const further = answer.findings.filter((finding) => !isInStatus(finding));
    status.set({ data, at: Date.now() / 1000 });
    check.set({ answer, at: Date.now() / 1000, further, basis: basisOf({ ...data, config }) });
    refresh(true);
  } catch (error) {
    check.set({});
    throw error;
  }
}

function CheckResult({ answer: { servers, subnets, findings }, at }) {
  const names = servers.map(({ name, state }) => plain(name) + (state === "checked" ? "" : ` (${state})`));
  const result = findings.length ? plural(findings.length, "finding") : "nothing found";
  return html`<p id="check-result">Checked ${plural(subnets.length, "subnet")} on ${shortList(names)} at ${dateAndTime(at)}: ${result}.</p>`;
}

const ProblemList = ({ id, problems, networks }) => problems.length > 0 && html`
  <ul id=${id} class="problems">${problems.map((problem) => html`<${Problem} problem=${problem} networks=${networks} />`)}</ul>`;

const Problems = ({ title, ...list }) => list.problems.length > 0 && html`<${Panel} title=${title}><${ProblemList} ...${list} /><//>`;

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
  const hasAll = !data.mesh_node && data.peers.known <= partnersOf(data).length && data.peers.known <= data.replicas;
  // [title, figure, points, note]
  const charts = [
    [hasAll ? "Leases" : "Leases on this server", leases4 + leases6, series("served", leases4 + leases6), data.ipv6 && `${count(leases4)} IPv4, ${count(leases6)} IPv6`],
    data.addresses.size > 0 && ["Free IPv4 addresses", data.addresses.free, series("free_everywhere", data.addresses.free)],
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

const Redundancy = ({ failover, stop, children }) => html`
  <section class="panel verdict" data-level=${failover.level} aria-label="Redundancy">
    <p id="verdict" role="status">${failover.headline}</p>
    <p id="verdict-detail" class="quiet">${failover.text}</p>
    ${stop && html`<p id="stop" class="quiet">This server is ${stop.safe ? "safe" : "not safe"} to stop now. ${plain(stop.reason)}</p>`}
    ${children}
  </section>`;

// One node's figures would be mistaken for those of its mesh, and its redundancy would repeat each fault. So both are
// folded away, unless the node has a failover partner.
function ThisNode({ data, children }) {
  const [isOpen, setOpen] = useState(partnersOf(data).length > 0);
  return html`
    <details class="panel own" open=${isOpen} onToggle=${({ target }) => setOpen(target.open)}>
      <summary>This node: its copies of leases, its load, and whether it is safe to stop</summary>
      ${children}
      ${isOpen && html`<${Charts} data=${data} />`}
    </details>`;
}

export function Overview() {
  const current = status.use();
  const { isRunning, answer, at, further = [], basis } = check.use();
  const loaded = useData("subnets");
  const subnets = byUrgency(allSubnets(loaded.data));
  const networks = subnets.map(({ network }) => network);
  const silent = { devices: { text: "This server is not responding." }, failover: { headline: "Unknown" } };
  const { devices = { text: "…" }, failover = {}, stop } = current.error ? silent : current.data ?? {};
  const problems = (!current.error && current.data?.attention) || [];
  const isOutdated = answer?.findings.length > 0 && current.data && basisOf(current.data) !== basis;
  const findings = isOutdated || current.error ? [] : further;
  useEffect(() => {
    if (isOutdated) runCheck().catch(console.warn);
    else if (further.length && Date.now() / 1000 > at + RECHECK_S) runCheck(check.get()).catch(console.warn);
  }, [current]);
  const hasPicture = isInMesh(current.data) && current.data.mesh !== null; // null until a second node is known
  const hasPartners = current.data && partnersOf(current.data).length > 0;
  const service = html`<p id="service" role="status">${plain(devices.text)}</p>`;
  const replication = problems.length === 0 && html`<p class="quiet small">${failover.text}</p>`;
  const checked = html`<div role="status">${answer && !current.error && html`<${CheckResult} answer=${answer} at=${at} />`}</div>`;
  return html`
    <${Head} title="Overview">
      <${Action} class="primary" run=${runCheck} aria-disabled=${Boolean(isRunning)}>${isRunning ? "Checking…" : "Check now"}<//>
    <//>
    ${hasPicture ? html`
      <${Glance} data=${current.data} isOffline=${Boolean(current.error)} verdict=${[service, replication]} level=${devices.level}>
        <${ProblemList} id="problems" problems=${problems} networks=${networks} />
        ${checked}
        <${ProblemList} id="findings" problems=${findings} networks=${networks} />
      <//>` : html`
      <section class="panel service" data-level=${devices.level} aria-label="Service">${service}</section>
      <${Redundancy} failover=${failover} stop=${stop}>${checked}<//>
      <${Problems} id="problems" title="Needs attention" problems=${problems} networks=${networks} />
      <${Problems} id="findings" title="Also found by the last check" problems=${findings} networks=${networks} />
      ${hasPartners && html`<${Partners} data=${current.data} isOffline=${Boolean(current.error)} />`}`}
    <${Panel} title="Subnets" tools=${subnets.length > MAX_SUBNETS && html`<a href=${href("subnets")}>All ${count(subnets.length)}</a>`}>
      ${loaded.data ? html`<${SubnetTable} subnets=${subnets.slice(0, MAX_SUBNETS)} />` : html`<${Loading} ...${loaded} />`}
    <//>
    ${hasPicture && html`<${ThisNode} data=${current.data}><${Redundancy} failover=${failover} stop=${stop} /><//>`}
    ${!hasPicture && current.data && html`<${Charts} data=${current.data} />`}`;
}
