// Recent events, newest first. Each expands to an explanation.
import { useState } from "preact/hooks";
import { clock } from "chord/format.js";
import { html } from "chord/html.js";
import { Sign } from "chord/signs.js";
import { words } from "chord/story.js";

export function Happened({ lines, most = 8 }) {
  const [all, setAll] = useState(false);
  return html`
    <section class="happened">
      <h2>Recent events</h2>
      ${lines.length === 0 && html`<p class="soft">No recent events.</p>`}
      <ol>${lines.slice(0, all ? undefined : most).map(line => html`<${Line} key=${line.id} line=${line} />`)}</ol>
      ${lines.length > most && html`
        <button type="button" class="quiet" onClick=${() => setAll(!all)}>
          ${all ? "Show fewer" : `Show all ${lines.length}`}</button>`}
    </section>`;
}

function Line({ line }) {
  const { what, why, section, sign } = words(line);
  return html`
    <li><details>
      <summary><time>${clock(line.at)}</time><${Sign} of=${sign} /><span>${what}</span><b>why?</b></summary>
      <p>${why}</p>
      ${line.error && html`<p>Last error: ${line.error}</p>`}
      ${section && html`<cite>Chord paper, section ${section}</cite>`}
    </details></li>`;
}
