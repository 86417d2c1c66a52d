// The servers and their states, and how to add one.

import { partnersOf, status, useData } from "../data.js";
import { count, duration, nodeName, plain, plural, serverState } from "../format.js";
import { Empty, Head, Loading, Panel, Pill, Prose } from "../parts.js";
import { Remedy } from "../remedies.js";
import { useMayChange } from "../session.js";
import { html } from "../view.js";
import { AllNodes, useNodeCount } from "./nodes.js";

export const TABS = [["servers", "Servers"], ["blocks", "Blocks"], ["events", "Events"]];
const MAX_SHOWN = 200;
const LOOPBACK = /^(localhost|127\..*|\[::1\])$/;

// Returns [IPv4 leases, DHCPv6 leases] that this server answers for. With a partner, either renews every lease.
export function leaseCounts({ leases, ipv6, redundancy }) {
  return redundancy.peers.some((peer) => peer.partner) ? [redundancy.leases, redundancy.leases6] : [leases.leased, ipv6?.leases.leased ?? 0];
}

function ThisServer({ name, address, client_address: onLink, version, uptime_s: uptime, client_interfaces: interfaces, ...rest }) {
  const [leases4, leases6] = leaseCounts(rest);
  return html`
    <li>
      <p><strong>${nodeName({ name, address })}</strong> <${Pill}>this server<//></p>
      <p class="quiet small">
        ddhcp ${version} · ${onLink ?? address} · up ${duration(uptime)} · ${plural(leases4 + leases6, "lease")} · serves ${interfaces.join(", ") || "no interface"}
      </p>
    </li>`;
}

// `failover` is missing for a peer that shares no leases with this server. Its names and texts are the daemon's.
function Peer({ peer, failover }) {
  const { meaning, command, remedy, ends_s: ends, at_end: atEnd } = failover ?? {};
  const condition = failover?.condition ?? serverState(peer.state);
  const facts = [
    peer.software || peer.kind,
    failover?.client_address ?? peer.reached_at,
    `heard ${duration(failover?.silent_s ?? peer.heard_ago_s)} ago`,
    peer.loss > 0 && `${Math.round(peer.loss * 100)}% loss`,
    failover && (failover.partner ? "failover partner" : "keeps copies of leases"),
  ];
  const mayChange = useMayChange();
  return html`
    <li class="head">
      <div>
        <p><strong>${nodeName(peer)}</strong> <${Pill} level=${condition === "up" ? "ok" : "warning"}>${plain(condition)}<//></p>
        ${meaning && html`<p><${Prose} text=${meaning} /> ${ends > 0 && `${atEnd} in ${duration(ends)}.`}</p>`}
        ${command && !(mayChange && remedy) && html`<p>Command: <code>${plain(command)}</code></p>`}
        <p class="quiet small">${plain(facts.filter(Boolean).join(" · "))}</p>
      </div>
      <div class="tools">
        ${peer.dashboard && html`<a class="button" href=${peer.dashboard} rel="noreferrer">Dashboard of ${nodeName(peer)}</a>`}
        ${remedy && html`<${Remedy} ...${remedy} />`}
        ${failover?.can_retire && html`<${Remedy} command="retire" node=${peer.name || peer.address} />`}
      </div>
    </li>`;
}

function AddServer({ hasKey, flags }) {
  const host = LOOPBACK.test(location.hostname) ? "SERVER" : location.hostname.replace(/^\[|\]$/g, "");
  const words = flags && (flags.includes("--mesh") ? flags : [host, ...flags]); // mesh nodes share their address
  return html`
    <${Panel} id="join" title="Add a server">
      ${words ? html`
        <p>Install ddhcp on the new machine, and run there${words[0] === "SERVER" && ", with this server's address"}:</p>
        <pre class="command">sudo ddhcp join ${words.join(" ")}</pre>
        <p class="quiet">It asks for the join token, which contains the swarm key. <code>sudo ddhcp init</code> on this server prints the token.</p>` : html`
        <p>This server was set up by hand. Start ddhcp on the new machine with the same settings${hasKey && " and key file"} as here.</p>`}
    <//>`;
}

// In a mesh, the table has all nodes, and this list only the failover partners.
function ServerList({ data }) {
  const loaded = useData(`peers?limit=${MAX_SHOWN}`);
  const failover = new Map(data.redundancy.peers.map((peer) => [peer.address, peer]));
  const peers = [...new Map([...failover, ...(loaded.data?.peers ?? []).map((peer) => [peer.address, peer])]).values()];
  peers.sort((a, b) => failover.has(b.address) - failover.has(a.address) || nodeName(a).localeCompare(nodeName(b)));
  const shown = peers.filter((peer) => !data.mesh || failover.get(peer.address)?.partner);
  return html`
    <${Panel}>
      <ul id="servers" class="entries">
        <${ThisServer} ...${data} />
        ${shown.map((peer) => html`<${Peer} key=${peer.address} peer=${peer} failover=${failover.get(peer.address)} />`)}
      </ul>
      <${Loading} ...${loaded} />
      ${!data.mesh && loaded.data?.left_out > 0 && html`<${Empty}>${count(loaded.data.left_out)} more are not shown.<//>`}
      ${data.registry && html`<p class="quiet">etcd is ${data.registry.is_away ? "unreachable" : "up"}.</p>`}
    <//>`;
}

export function Servers({ query }) {
  const { data, error } = status.use();
  const heard = useNodeCount(data?.mesh);
  const hasList = data && (!data.mesh || partnersOf(data).length > 0);
  return html`
    <${Head} title="Servers" note=${heard && plain(heard.text)} tabs=${TABS} />
    ${!data && html`<${Loading} error=${error} />`}
    ${hasList && html`<${ServerList} data=${data} />`}
    ${data?.mesh && html`<${AllNodes} query=${query} />`}
    ${data && html`<${AddServer} hasKey=${Boolean(data.key)} flags=${data.join_flags} />`}`;
}
