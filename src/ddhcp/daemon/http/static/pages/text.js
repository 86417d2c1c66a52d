// The shared configuration as TOML, in an editor that shows errors at their lines.

import { mayDiscard, openChange } from "../change.js";
import { status, useData } from "../data.js";
import { plain } from "../format.js";
import { Action, Head, Loading, Panel } from "../parts.js";
import { useMayChange } from "../session.js";
import { html, shared, useEffect, useRef } from "../view.js";
import { TABS } from "./changes.js";

const LINE_PX = 20; // as in style.css
const GUTTER_LINES = 80; // more than any screen shows; numbering all lines of a large file would take seconds

// {toml, version, shown, problems} once the user has typed. It outlives a visit to another page.
const draft = shared(null);
const scrolled = shared(0);
addEventListener("beforeunload", (event) => draft.get() && event.preventDefault());

// After somebody else's change, the daemon applies only how the draft differs from the text that was `shown`.
const review = ({ toml, version, shown }) => openChange({
  title: "Apply the edited configuration",
  help: "Replaces the shared configuration on all servers.",
  version,
  overtaken: { extra: { edited_from: shown } },
  request: () => ({ method: "PUT", path: "config", body: { toml, source: "text", prune: true, from_editor: true } }),
  action: "Apply",
  done: "Configuration applied.",
  onDone: () => draft.set(null),
  onProblems: (problems) => draft.set({ toml, version, shown, problems }),
});

function Gutter({ lines, problems }) {
  const top = scrolled.use();
  const first = Math.floor(top / LINE_PX);
  const numbers = Array.from({ length: Math.max(0, Math.min(GUTTER_LINES, lines - first)) }, (_, at) => first + at + 1);
  return html`
    <div class="gutter" aria-hidden="true">
      <div style=${{ marginTop: `${first * LINE_PX - top}px` }}>
        ${numbers.map((number) => html`<p class=${problems.some(({ line }) => line === number) ? "wrong" : null}>${number}</p>`)}
      </div>
    </div>`;
}

function goToLine(editor, line) {
  const lines = editor.value.split("\n");
  const end = lines.slice(0, line).join("\n").length;
  editor.focus();
  editor.setSelectionRange(end, end);
  editor.scrollTop = (line - 5) * LINE_PX;
}

export function Text() {
  const latest = status.use().data?.config.version;
  const edited = draft.use();
  const mayChange = useMayChange();
  const loaded = useData("config", { everyMs: 600000 });
  const editor = useRef();
  const { toml, version, shown = toml, problems = [] } = edited ?? loaded.data ?? {};
  const isOvertaken = edited && latest !== undefined && latest !== version;
  useEffect(() => scrolled.set(0), []);
  useEffect(() => {
    if (problems[0]?.line) goToLine(editor.current, problems[0].line);
  }, [edited?.problems]);
  return html`
    <${Head} title="Configuration as text" tabs=${TABS}>
      ${edited && html`<${Action} class="primary" run=${() => review(edited)}>Review<//><${Action} run=${() => mayDiscard() && draft.set(null)}>Discard edits<//>`}
    <//>
    <${Panel}>
      <${Loading} ...${loaded} />
      ${isOvertaken && html`
        <p class="warning">Somebody else has changed the configuration meanwhile. Review adds your edits to theirs.</p>`}
      <div id="text-problems" role="alert">
        ${problems.map(({ line, message }) => html`
          <p class="error">
            ${line && html`<button type="button" class="small" onClick=${() => goToLine(editor.current, line)}>Line ${line}</button>`} ${plain(message)}
          </p>`)}
      </div>
      ${toml !== undefined && html`
        <div class="editor mono">
          <${Gutter} lines=${toml.split("\n").length} problems=${problems} />
          <textarea ref=${editor} aria-label="Shared configuration" value=${toml} readonly=${!mayChange} wrap="off"
            spellcheck=${false} autocapitalize="off" onScroll=${({ target }) => scrolled.set(target.scrollTop)}
            onInput=${({ target }) => draft.set({ toml: target.value, version, shown, problems: edited?.problems })} />
        </div>
        <p class="quiet small">All servers share this. Comments are not kept. Interfaces, paths and keys are in each server's own file.</p>`}
    <//>`;
}
