// The user's API token, which the browser keeps until they sign out, and the sign-in dialog.

import { byId, setText } from "./dom.js";
import { plain } from "./format.js";

const KEY = `ddhcp-token ${location.pathname}`; // a reverse proxy may serve several nodes from one origin

let current = fromAddress() || stored((storage) => storage.getItem(KEY)) || "";
let mayChange = false;
let signingIn = null;

export const token = () => current;
export const hasWriteToken = () => mayChange;

function stored(use) {
  try {
    return use(localStorage);
  } catch {
    return null; // storage is disabled, so the token lasts as long as the page
  }
}

function fromAddress() {
  const [, linked] = location.hash.match(/^#token=([!-~]+)$/) ?? [];
  const text = linked ?? new URL(document.URL).password;
  if (linked) history.replaceState(null, "", document.URL.split("#")[0]);
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

// Keeps a token if the daemon accepts it, and resolves to whether it did. `identify` asks the daemon.
export async function signIn(secret, identify) {
  const { name, may_change: isWriter } = await identify(secret);
  if (name === null) return false;
  current = secret;
  mayChange = isWriter;
  stored((storage) => storage.setItem(KEY, secret));
  byId("sign-out").hidden = false;
  setText("user", `${plain(name)}${isWriter ? "" : " (read-only)"}`);
  return true;
}

// Resolves once the user has entered a valid token.
export function askForToken(identify) {
  signingIn ??= new Promise((resolve) => {
    byId("sign-in-form").onsubmit = async (event) => {
      event.preventDefault();
      try {
        await signIn(byId("sign-in-token").value.trim(), identify);
      } catch (error) {
        setText("sign-in-error", error.status === 401 ? "This node does not know that token." : plain(error.message));
        return;
      }
      signingIn = null;
      event.target.reset();
      setText("sign-in-error", "");
      byId("sign-in").close();
      resolve();
    };
    byId("sign-in").showModal();
  });
  return signingIn;
}

byId("sign-in").addEventListener("close", () => signingIn && byId("sign-in").showModal());
byId("sign-out").addEventListener("click", () => {
  stored((storage) => storage.removeItem(KEY));
  location.replace(location.origin + location.pathname);
});
