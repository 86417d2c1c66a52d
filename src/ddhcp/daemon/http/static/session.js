// The user's API token and name, which the browser keeps until they sign out.

import { decode } from "./route.js";
import { shared, stored } from "./view.js";

const TOKEN_KEY = `ddhcp-token ${location.pathname}`; // a reverse proxy may serve several nodes from one origin
const PERSON_KEY = "ddhcp-person";

// `caller` is the daemon's answer about the token. While `onSignIn` is set, the sign-in dialog is open.
export const session = shared({
  token: fromAddress() || stored((storage) => storage.getItem(TOKEN_KEY)) || "",
  person: stored((storage) => storage.getItem(PERSON_KEY)) || "",
  caller: null,
  onSignIn: null,
  isRequired: false,
});
const update = (changes) => session.set({ ...session.get(), ...changes });
let signingIn = null;

export const useMayChange = () => Boolean(session.use().caller?.may_change);

function fromAddress() {
  const [, linked] = location.hash.match(/^#token=([!-~]+)$/) ?? [];
  const text = linked ?? new URL(document.URL).password;
  if (linked) history.replaceState(null, "", document.URL.split("#")[0]);
  return decode(text);
}

export function keepToken(token, caller) {
  stored((storage) => storage.setItem(TOKEN_KEY, token));
  update({ token, caller });
}

export function keepPerson(person) {
  stored((storage) => storage.setItem(PERSON_KEY, person));
  update({ person });
}

// Resolves once the sign-in dialog has closed. With `isRequired`, only a valid token closes it.
export function askForToken(isRequired) {
  signingIn ??= new Promise((resolve) => update({
    isRequired,
    onSignIn() {
      signingIn = null;
      update({ onSignIn: null });
      resolve();
    },
  }));
  return signingIn;
}

export function signOut() {
  stored((storage) => [TOKEN_KEY, PERSON_KEY].forEach((key) => storage.removeItem(key)));
  endSession();
}

// A draft can make the user stay on the page, so access must end without the reload too.
function endSession() {
  update({ token: "", person: "", caller: null });
  window.stop(); // ends the stream of events
  location.replace(location.origin + location.pathname);
}

// The user has signed out in another tab, or may have while this page was in the browser's history.
addEventListener("storage", ({ key, newValue }) => key === TOKEN_KEY && newValue === null && endSession());
addEventListener("pageshow", ({ persisted }) => persisted && location.reload());

// A link with a token, opened in a tab that shows the dashboard already, does not load the page by itself.
addEventListener("hashchange", () => location.hash.startsWith("#token=") && location.reload());
