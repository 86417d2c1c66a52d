// Light and dark mode: follows the system until the user chooses.

import { byId } from "./dom.js";

export function initTheme(onChange) {
  const prefersDark = matchMedia("(prefers-color-scheme: dark)");
  const { dataset } = document.documentElement;
  let chosen = null;
  try { chosen = localStorage.getItem("theme"); } catch { /* storage is disabled */ }

  function apply() {
    dataset.theme = chosen ?? (prefersDark.matches ? "dark" : "light");
    onChange();
  }

  prefersDark.addEventListener("change", apply);
  byId("theme").addEventListener("click", () => {
    chosen = dataset.theme === "dark" ? "light" : "dark";
    try { localStorage.setItem("theme", chosen); } catch { /* the choice lasts until the page is closed */ }
    apply();
  });
  apply();
}
