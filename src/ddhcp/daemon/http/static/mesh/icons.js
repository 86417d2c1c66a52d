// Line drawings, which tell states apart without colour.

import { html } from "../view.js";

const BOX = "M5 14h14a2 2 0 0 1 2 2v3a2 2 0 0 1-2 2H5a2 2 0 0 1-2-2v-3a2 2 0 0 1 2-2zM7 17.5h.1M10 17.5h.1";
const PATHS = {
  node: `${BOX}M12 14v-3.5M9 7.8a4.2 4.2 0 0 1 6 0M6.3 5a8 8 0 0 1 11.4 0`,
  lost: `${BOX}M9 4l6 6M15 4l-6 6`,
  device: "M9 3h6a2 2 0 0 1 2 2v14a2 2 0 0 1-2 2H9a2 2 0 0 1-2-2V5a2 2 0 0 1 2-2zM11 17.5h2",
  moved: "M4 12h15M13 6l6 6-6 6",
  new: "M12 5v14M5 12h14",
};

export const Icon = ({ name }) => html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${PATHS[name]} /></svg>`;
