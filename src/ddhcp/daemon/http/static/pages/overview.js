// The first page: whether every subnet is redundant, what needs attention, and use over time.

import { get, send } from "../api.js";
import { refresh, status, useData } from "../data.js";
import { count, dateAndTime, plain, plural, round, shortList } from "../format.js";
import { Action, Head, Loading, Panel } from "../parts.js";
import { Problem } from "../remedies.js";
import { href } from "../route.js";
import { Sparkline } from "../sparkline.js";
import { html, shared, useEffect } from "../view.js";
import { leaseCounts } from "./servers.js";
import { allSubnets, byUrgency, SubnetTable } from "./subnets.js";

const MAX_SUBNETS = 8;
const RECHECK_S = 60; // while findings are shown: a router or DNS server can be mended without a trace in the status

const check = shared({}); // {isRunning, answer, at, further: the findings that the status lacked, basis}

// What a check's findings depend on, as far as the status shows it.
const basisOf = ({ config, problems }) => JSON.stringify([config.version, problems.map(({ name }) => name)]);

// Returns [level, headline, detail]. Only evidence for every subnet makes it "Redundant".
function verdict({ data, error }) {
  if (error || !data) return [null, error ? "Unknown" : "…", error ? "This server is not responding." : ""];
  const { redundant, unproven, single, none } = data.subnet_redundancy;
  const { peers, ...leases } = data.redundancy;
  const unreplicated = leases.unreplicated + leases.unreplicated6;
  const up = peers.filter((peer) => peer.state === "up");
  const total = redundant + unproven + single + none;
  const some = (number, what) => `${count(number)} of ${plural(total, "subnet")} ${number === 1 ? "has" : "have"} ${what}.`;
  if (!total) return [null, "Nothing to lease", "No subnet has a range or a reserved address."];
  if (none) return ["failing", "Not redundant", some(none, "no server")];
  if (data.replicas === 0) return ["warning", "Not redundant", "Replication is turned off (swarm.replicas)."];
  if (up.length && !unreplicated && !peers.some((peer) => peer.partner) && redundant < total) {
    return ["ok", "Replicated", "All leases are replicated, but clients must roam to reach another server."];
  }
  if (single) return ["warning", "Not redundant", some(single, "only one server")];
  if (unreplicated) return ["warning", "Degraded", `Too few copies for ${plural(unreplicated, "lease")}.`];
  if (up.length < peers.length) return ["warning", "Degraded", `${count(up.length)} of ${plural(peers.length, "other server")} up.`];
  if (unproven) return [null, "Unproven", `${some(unproven, "no evidence yet that clients reach two servers")} A check finds out.`];
  return ["ok", "Redundant", "In every subnet, clients' messages reach at least two servers."];
}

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
    status.set({ data });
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

// The worst problems come first, and among equals those that a button mends.
function Problems({ id, title, problems, networks }) {
  const rank = ({ level, remedies }) => 2 * (level !== "failing") + !remedies.length;
  return problems.length > 0 && html`
    <${Panel} title=${title}>
      <ul id=${id} class="problems">
        ${problems.toSorted((a, b) => rank(a) - rank(b)).map((problem) => html`<${Problem} problem=${problem} networks=${networks} />`)}
      </ul>
    <//>`;
}

// The figures come from the status, because the last sample lags behind the list of devices.
function Charts({ data }) {
  const { data: { samples = [], every_s: interval } = {} } = useData("history", { everyMs: 10000 });
  const total = (sample, name) => sample[name] + sample[`${name}6`];
  const rates = samples.slice(1).map((sample, at) => {
    const seconds = sample.time - samples[at].time;
    const requests = total(sample, "requests") - total(samples[at], "requests");
    return [sample.time, requests < 0 || seconds > 3 * interval ? null : requests / seconds];
  });
  const series = (name) => samples.map((sample) => [sample.time, sample[name]]);
  const [leases4, leases6] = leaseCounts(data);
  const hasAll = data.peers.known <= data.redundancy.peers.filter((peer) => peer.partner).length && data.peers.known <= data.replicas;
  // [title, figure, points, note]
  const charts = [
    [hasAll ? "Leases" : "Leases on this server", leases4 + leases6, series("served"), data.ipv6 && `${count(leases4)} IPv4, ${count(leases6)} IPv6`],
    data.addresses.size > 0 && ["Free IPv4 addresses", data.addresses.free, series("free_everywhere")],
    ["Requests per second", rates.at(-1)?.[1] ?? null, rates],
  ].filter(Boolean);
  return html`
    <div class="cards">
      ${charts.map(([title, figure, points, note]) => html`
        <section class="panel card">
          <h2>${title}${note && ` (${note})`}</h2>
          <p class="big">${figure === null ? "–" : count(Number(round(figure)))}</p>
          <${Sparkline} points=${points} label=${`${title} in the last hour`} />
        </section>`)}
    </div>`;
}

export function Overview() {
  const current = status.use();
  const { isRunning, answer, at, further = [], basis } = check.use();
  const loaded = useData("subnets");
  const subnets = byUrgency(allSubnets(loaded.data));
  const networks = subnets.map(({ network }) => network);
  const [level, headline, detail] = verdict(current);
  const problems = current.data?.problems ?? [];
  const stop = current.error ? null : current.data?.stop;
  const isOutdated = answer?.findings.length > 0 && current.data && basisOf(current.data) !== basis;
  const findings = isOutdated ? [] : further;
  useEffect(() => {
    if (isOutdated) runCheck().catch(console.warn);
    else if (further.length && Date.now() / 1000 > at + RECHECK_S) runCheck(check.get()).catch(console.warn);
  }, [current]);
  return html`
    <${Head} title="Overview">
      <${Action} class="primary" run=${runCheck} aria-disabled=${Boolean(isRunning)}>${isRunning ? "Checking…" : "Check now"}<//>
    <//>
    <section class="panel verdict" data-level=${level} aria-label="Redundancy">
      <p id="verdict" role="status">${headline}</p>
      <p id="verdict-detail" class="quiet">${detail}</p>
      ${stop && html`<p id="stop" class="quiet">This server is ${stop.safe ? "safe" : "not safe"} to stop now. ${plain(stop.reason)}</p>`}
      <div role="status">${answer && html`<${CheckResult} answer=${answer} at=${at} />`}</div>
    </section>
    <${Problems} id="problems" title="Needs attention" problems=${problems} networks=${networks} />
    <${Problems} id="findings" title="Also found by the last check" problems=${findings} networks=${networks} />
    <${Panel} title="Subnets" tools=${subnets.length > MAX_SUBNETS && html`<a href=${href("subnets")}>All ${count(subnets.length)}</a>`}>
      ${loaded.data ? html`<${SubnetTable} subnets=${subnets.slice(0, MAX_SUBNETS)} />` : html`<${Loading} ...${loaded} />`}
    <//>
    ${current.data && html`<${Charts} data=${current.data} />`}`;
}
