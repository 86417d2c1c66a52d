// Light and dark mode: follows the system until the user chooses.

import { shared, stored } from "./view.js";

const prefersDark = matchMedia("(prefers-color-scheme: dark)");
let chosen = stored((storage) => storage.getItem("theme"));

export const theme = shared(null);

function apply() {
  document.documentElement.dataset.theme = chosen ?? (prefersDark.matches ? "dark" : "light");
  theme.set(document.documentElement.dataset.theme);
}

export function toggleTheme() {
  chosen = theme.get() === "dark" ? "light" : "dark";
  stored((storage) => storage.setItem("theme", chosen));
  apply();
}

prefersDark.addEventListener("change", apply);
apply();
