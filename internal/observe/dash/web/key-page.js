// One key: its position on the ring, the lookup path, its value and its replicas.
import { useState } from "preact/hooks";
import { get } from "chord/api.js";
import { fromBase64url } from "chord/bytes.js";
import { DatabaseField, inDatabase } from "chord/database.js";
import { Edit } from "chord/edit.js";
import { Elements } from "chord/elements.js";
import { clock, millis } from "chord/format.js";
import { html } from "chord/html.js";
import { Bytes, Id, Problem, usePolled } from "chord/parts.js";
import { Picture } from "chord/picture.js";
import { Sign } from "chord/signs.js";
import { turn } from "chord/state.js";
import { Trace, stepsOf } from "chord/trace.js";
import { Value } from "chord/value.js";

const views = [["", "Location"], ["process", "Server's lookup"], ["fingers", "Finger-table lookup"]];

export function KeyPage({ state, args, now, db }) {
  const key = args[1], [view, setView] = useState("");
  const [again, reload] = useState(0), [selected, select] = useState(null);
  const ask = signal => get(inDatabase(`keys/${key}${view && `?trace=${view}`}`, db), { signal });
  const { answer: record, failure } = usePolled(ask, 0, [key, view, again]);
  const retry = () => reload(again + 1), steps = record?.trace ? stepsOf(state, record) : [];
  return html`
    <div class="heading">
      <h1 tabindex="-1" class="keyname"><small>Key</small> <${Bytes} of=${fromBase64url(key)} /></h1>
      <${DatabaseField} db=${db} choose=${other => { location.hash = inDatabase(`#/key/${key}`, other); }} />
    </div>
    ${failure && html`<${Problem} of=${failure} /><button type="button" onClick=${retry}>Try again</button>`}
    <div class="columns">
      <section class="stage" aria-label="Location on the ring">
        <div class="tabs" role="group" aria-label="Show">${views.map(([id, name]) => html`
          <button type="button" class="tab" aria-pressed=${id === view} onClick=${() => setView(id)}>${name}</button>`)}
        </div>
        <${Picture} state=${state} selected=${selected} select=${select} now=${now}
          mark=${record && markOf(state, record)} hops=${steps} />
      </section>
      ${record && html`
        <div class="side">
          ${record.trace ? html`<${Trace} trace=${record.trace} steps=${steps} />`
            : html`<${Location} record=${record} />`}
          <${Content} record=${record} edit=${state.edit} reload=${retry} />
          <${Copies} record=${record} />
        </div>`}
    </div>`;
}

/** A key as the picture shows it. */
export function markOf(state, record) {
  const ids = new Map(state.processes.map(p => [p.addr, p.id]));
  const holders = [record.owner, ...record.replicas.filter(r => !r.owner)].map(r => ids.get(r.addr)).filter(Boolean);
  return { at: turn(record.id), holders };
}

export const Location = ({ record }) => html`
  <section>
    <h2>Location</h2>
    <p>The key hashes to position <${Id} of=${record.id} /> on the ring. Its owner is the first virtual node clockwise
      from there: <${Id} of=${record.owner.id} /> on <b>${record.owner.addr}</b>. The next servers on the ring hold the
      other replicas.</p>
    <cite>Chord paper, sections IV-B, Consistent Hashing, and IV-E.3, Failure and Replication</cite>
  </section>`;

function Content({ record, edit, reload }) {
  const Shown = record.elements ? Elements : Value;
  if (record.error) { // the key may well exist
    const failure = { message: "The value could not be read.", hint: record.error };
    return html`<section><h2>Value</h2><${Problem} of=${failure} /></section>`;
  }
  const gone = record.replicas.some(r => r.deleted) ? ": it was deleted or has expired" : "";
  return html`
    <section>
      <h2>Value</h2>
      ${record.found ? html`<${Shown} of=${record} />` : html`<p>This key does not exist${gone}.</p>`}
      ${record.expires > 0 && html`<p class="soft">Expires ${clock(record.expires)}.</p>`}
      ${edit && html`<${Edit} record=${record} done=${reload} />`}
    </section>`;
}

function Copies({ record }) {
  return html`
    <section>
      <h2>Replicas</h2>
      <div class="scroll"><table aria-label="Replicas"><tbody>${record.replicas.map(r => html`
        <tr key=${r.addr}>
          <td>${r.addr} ${r.owner && html`<span class="soft">owner</span>`}</td>
          <td><${Copy} r=${r} newest=${record.version} /></td>
          <td class="number wide">${!r.error && millis(r.rtt_ns / 1e6)}</td>
        </tr>`)}
      </tbody></table></div>
      ${record.version && html`<p class="soft">Version <code>${record.version}</code>. Old versions are not kept.</p>`}
    </section>`;
}

function Copy({ r, newest }) {
  if (r.error) return html`<span class="bad"><${Sign} of="dead" /> ${r.error}</span>`;
  const other = newest && r.version && r.version !== newest;
  if (other) return html`<span class="wait"><${Sign} of="soon" /> version ${r.version}</span>`;
  if (!r.found && !r.deleted) return html`<span class="soft">no record</span>`;
  if (!newest) return html`<span class="soft">${r.deleted ? "tombstone, " : ""}version ${r.version}</span>`;
  return html`<span class="good"><${Sign} of="ok" /> ${r.deleted ? "tombstone" : "up to date"}</span>`;
}
