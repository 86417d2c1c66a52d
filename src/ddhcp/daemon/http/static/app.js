// Entry point: the frame around the pages, and signing in.

import { get, NOT_RESPONDING, read, saveFile, signIn } from "./api.js";
import { ChangeDialog, Input } from "./change.js";
import { poll, refresh, status } from "./data.js";
import { followEvents } from "./events.js";
import { dateAndTime, duration, plain } from "./format.js";
import { Blocks } from "./pages/blocks.js";
import { Changes } from "./pages/changes.js";
import { Device } from "./pages/device.js";
import { Devices } from "./pages/devices.js";
import { Events } from "./pages/events.js";
import { Overview } from "./pages/overview.js";
import { Classes, Settings } from "./pages/policy.js";
import { Servers } from "./pages/servers.js";
import { Subnet, Subnets } from "./pages/subnets.js";
import { Text } from "./pages/text.js";
import { Dialog, dismissNotice, Head, Notice, Pill, showNotice } from "./parts.js";
import { href, route } from "./route.js";
import { askForToken, session, signOut } from "./session.js";
import { toggleTheme } from "./theme.js";
import { html, render, useEffect, useLayoutEffect, useRef, useState } from "./view.js";

const STATUS_TIMING = { everyMs: 2000, maxPauseMs: 400 };
const STATUS_TIMEOUT_MS = 8000;
const SIMULATED = "This mesh is simulated: ddhcp's real core and dashboard run on a virtual network, without checks, history, DNS or alerts.";
const UNKNOWN_TOKEN = "This server does not know that token.";
// The first page of a section is the one that the menu opens.
const SECTIONS = {
  Overview: { "": Overview },
  Devices: { devices: Devices },
  Subnets: { subnets: Subnets, classes: Classes, settings: Settings },
  Servers: { servers: Servers, blocks: Blocks, events: Events },
  Changes: { changes: Changes, text: Text },
};
const DETAILS = { devices: Device, subnets: Subnet };

const Missing = () => html`<${Head} title="No such page" note="Choose one from the menu." />`;

function Health({ data, error }) {
  if (error) return html`<span class="pill" data-level="failing">offline</span>`;
  if (!data) return null;
  const word = data.state === data.health ? data.level : data.state; // or "learning", or "stopping"
  return html`<${Pill} level=${data.level}>${word === "ok" ? "healthy" : word}<//>`;
}

// The links carry no token: each server asks for its own.
function Offline({ data, error, at }) {
  if (error.status === 403) return plain(error.message);
  const links = (data?.dashboards ?? []).map(({ name, url }, index) => html`${index > 0 && ", "}<a href=${url} rel="noreferrer">${plain(name)}</a>`);
  const age = data ? `Everything below is old, from ${dateAndTime(at)}. ` : "";
  return html`
    ${`This server is not responding. ${age}The page reconnects automatically. `}
    ${links.length > 0 ? html`Open the dashboard of ${links}.` : data?.peers.known > 0 && "Until then, open the dashboard of another server."}`;
}

function Account() {
  const { caller, person } = session.use();
  const name = caller && (caller.named ? caller.name : person);
  return html`
    ${caller && html`<span id="user" class="quiet wide">${name && plain(name)} ${!caller.may_change && "(read-only)"}</span>`}
    <button type="button" onClick=${caller ? signOut : () => askForToken(false)}>${caller ? "Sign out" : "Sign in"}</button>`;
}

function SignIn() {
  const { onSignIn, isRequired, token: tried, caller } = session.use();
  const isRefused = tried && (isRequired || !caller); // a token from a link, or one that was revoked
  const [error, setError] = useState("");
  async function submit(event) {
    event.preventDefault();
    const token = new FormData(event.target).get("token").trim().replace(/^https?:.*#token=/, "");
    const failure = await signIn(token).then((isKnown) => (isKnown ? "" : UNKNOWN_TOKEN), ({ message }) => message);
    setError(plain(failure));
    if (!failure) onSignIn();
  }
  return onSignIn && html`
    <${Dialog} title="Sign in" onClose=${isRequired ? null : onSignIn}>
      <form onSubmit=${submit}>
        <p>On a server from <code>ddhcp init</code> or <code>join</code>, run <code>sudo ddhcp init</code> again. It prints a link that signs you in.</p>
        <p class="quiet">Or paste a token from the server's http.token-file, usually /etc/ddhcp/lan.token. This browser keeps it until you sign out.</p>
        <${Input} label="Token" name="token" type="password" autocomplete="current-password" required pattern="\\s*[!-~]+\\s*" />
        <p class="error" role="alert">${error || (isRefused ? UNKNOWN_TOKEN : "")}</p>
        <div class="actions">
          ${!isRequired && html`<button type="button" onClick=${onSignIn}>Cancel</button>`}
          <button type="submit" class="primary">Sign in</button>
        </div>
      </form>
    <//>`;
}

function Page({ section }) {
  const { page, subject, query } = route.use();
  const Shown = (subject ? section && DETAILS[page] : SECTIONS[section]?.[page]) ?? Missing;
  const isFirst = useRef(true);
  // The keyboard continues on the new page, rather than in the menu.
  useLayoutEffect(() => {
    if (!isFirst.current) document.querySelector("h1").focus({ preventScroll: true });
    isFirst.current = false;
    scrollTo(0, 0);
  }, [page, subject]);
  return html`<${Shown} key=${href(page, subject)} subject=${subject} query=${query} />`;
}

function Bar({ section }) {
  const { data, error, at } = status.use();
  const name = data ? plain(data.name ?? data.address ?? data.node_id) : "";
  useEffect(() => {
    document.title = `${error || (data && data.level !== "ok") ? "⚠ " : ""}${section ?? "No such page"} · ddhcp ${name}`;
  });
  return html`
    <header>
      <div class="bar">
        <p class="brand"><img src="icon.svg" alt="" width="28" height="28" /><strong class="wide">ddhcp</strong><span class="clip">${name}</span></p>
        <nav aria-label="Sections">
          ${Object.entries(SECTIONS).map(([title, pages]) => html`
            <a href=${href(Object.keys(pages)[0])} aria-current=${title === section ? "page" : null}>${title}</a>`)}
        </nav>
        <div class="tools">
          <span id="health" role="status"><${Health} data=${data} error=${error} /></span>
          <${Account} />
          <button type="button" class="plain" aria-label="Toggle dark mode" onClick=${toggleTheme}>◐</button>
        </div>
      </div>
      ${error && html`<p id="offline" role="alert"><${Offline} data=${data} error=${error} at=${at} /></p>`}
      ${data?.simulated && html`<p id="simulated" class="small">${SIMULATED}</p>`}
    </header>`;
}

// A plain link could not send the token.
function Download({ path, name, children }) {
  function download(event) {
    event.preventDefault();
    read(`../../${path}`).then(async (response) => saveFile(await response.blob(), name)).catch(({ message }) => showNotice(message, true));
  }
  return html`<a href=${path} onClick=${download}>${children}</a>`;
}

function Footer() {
  const { data } = status.use();
  return html`
    <footer class="quiet small">
      ${data && `ddhcp ${data.version}, up ${duration(data.uptime_s)} · `}
      <${Download} path="metrics" name="metrics.txt">Metrics<//> · <${Download} path="api/v1/openapi.json" name="openapi.json">API<//>
    </footer>`;
}

function Main({ children }) {
  const { onSignIn, isRequired } = session.use();
  const isLocked = onSignIn && isRequired;
  return html`<main class=${status.use().error ? "outdated" : null}>${!isLocked && children}</main>`;
}

function App() {
  const { page } = route.use();
  const section = Object.keys(SECTIONS).find((title) => Object.hasOwn(SECTIONS[title], page));
  return html`<${Bar} section=${section} /><${Main}><${Page} section=${section} /><//><${Footer} /><${ChangeDialog} /><${SignIn} /><${Notice} />`;
}

// After an outage the data is old, and the token is unchecked if the page was opened during it.
function onStatus(result) {
  const { token, caller } = session.get();
  const isBack = result.data && status.get().error;
  status.set(result.error ? { ...status.get(), ...result } : { ...result, at: Date.now() / 1000 });
  if (isBack) refresh(false);
  if (isBack) dismissNotice(NOT_RESPONDING);
  if (isBack && token && !caller) signIn(token).catch(console.warn);
}

document.body.replaceChildren();
render(html`<${App} />`, document.body);
if (session.get().token) signIn(session.get().token).catch(console.warn);
poll(() => get("status", STATUS_TIMEOUT_MS), onStatus, STATUS_TIMING);
followEvents();
