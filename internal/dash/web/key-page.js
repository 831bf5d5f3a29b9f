// One key: where it lies and why there, the way to it, its copies, its value.
import { useState } from "preact/hooks";
import { get } from "chord/api.js";
import { fromBase64url } from "chord/bytes.js";
import { Edit } from "chord/edit.js";
import { Elements } from "chord/elements.js";
import { clock, millis, percent } from "chord/format.js";
import { html } from "chord/html.js";
import { Bytes, Id, Problem, usePolled } from "chord/parts.js";
import { Picture } from "chord/picture.js";
import { Sign } from "chord/signs.js";
import { turn } from "chord/state.js";
import { Value } from "chord/value.js";

const views = [["", "Where it lies"], ["process", "As a process finds it"], ["fingers", "By fingers, as in the paper"]];

export function KeyPage({ state, args, now }) {
  const key = args[1], [view, setView] = useState(""), [again, reload] = useState(0), [selected, select] = useState(null);
  const ask = signal => get(`keys/${key}${view && `?trace=${view}`}`, { signal });
  const { answer: record, failure } = usePolled(ask, 0, [key, view, again]);
  const retry = () => reload(again + 1);
  return html`
    <h1 tabindex="-1" class="keyname"><small>Key</small> <${Bytes} of=${fromBase64url(key)} /></h1>
    ${failure && html`<${Problem} of=${failure} /><button type="button" onClick=${retry}>Try again</button>`}
    <div class="columns">
      <section class="stage" aria-label="Where it lies">
        <div class="tabs" role="group" aria-label="Show">${views.map(([id, name]) => html`
          <button type="button" class="tab" aria-pressed=${id === view} onClick=${() => setView(id)}>${name}</button>`)}
        </div>
        <${Picture} state=${state} selected=${selected} select=${select} now=${now}
          mark=${record && markOf(state, record)} hops=${record?.trace?.hops} />
      </section>
      ${record && html`
        <div class="side">
          ${record.trace ? html`<${Trace} trace=${record.trace} />` : html`<${Location} record=${record} />`}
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
    <h2>Where it lies, and why</h2>
    <p>The hash of the key is its place on the ring, <${Id} of=${record.id} />. The first node clockwise from there owns
      it: <${Id} of=${record.owner.id} /> of <b>${record.owner.addr}</b>. The next processes on the ring have the other
      copies.</p>
    <cite>Chord paper, sections IV-B, Consistent Hashing, and IV-E.3, Failure and Replication</cite>
  </section>`;

function Trace({ trace }) {
  const steps = trace.hops.length === 1 ? "One step" : `${trace.hops.length} steps`;
  return html`
    <section>
      <h2>${steps} in ${millis(trace.elapsed_ns / 1e6)}</h2>
      <ol class="hops">${trace.hops.map((h, i) => html`<${Step} h=${h} n=${i + 1} />`)}</ol>
      <cite>${trace.style === "fingers" ? "Chord paper, section IV-D, Scalable Key Location"
        : "Gossip tells a process who is there, so it need not ask its way through the ring."}</cite>
    </section>`;
}

function Step({ h, n }) {
  const facts = [h.rtt_ns > 0 && millis(h.rtt_ns / 1e6), h.left > 0 && `${percent(h.left)} of the ring left`];
  return html`
    <li class=${h.kind}>
      <i>${n}</i>
      <div><b>${h.node.addr}</b> <${Id} of=${h.node.id} /> <span class="soft">${facts.filter(Boolean).join(", ")}</span>
        <p>${h.error || h.why}</p></div>
    </li>`;
}

function Content({ record, edit, reload }) {
  const Shown = record.elements ? Elements : Value;
  const gone = record.replicas.some(r => r.deleted) ? ": it was deleted, or its time was over" : "";
  return html`
    <section>
      <h2>Value</h2>
      ${record.found ? html`<${Shown} of=${record} />` : html`<p>This key has no value${gone}.</p>`}
      ${record.expires > 0 && html`<p class="soft">Expires ${clock(record.expires)}.</p>`}
      ${edit && html`<${Edit} record=${record} done=${reload} />`}
    </section>`;
}

function Copies({ record }) {
  return html`
    <section>
      <h2>Copies</h2>
      <div class="scroll"><table aria-label="Copies"><tbody>${record.replicas.map(r => html`
        <tr key=${r.addr}>
          <td>${r.addr} ${r.owner && html`<span class="soft">owner</span>`}</td>
          <td><${Copy} r=${r} newest=${record.version} /></td>
          <td class="number wide">${!r.error && millis(r.rtt_ns / 1e6)}</td>
        </tr>`)}
      </tbody></table></div>
      ${record.version && html`<p class="soft">Version <code>${record.version}</code>. Older values are not kept.</p>`}
    </section>`;
}

function Copy({ r, newest }) {
  if (r.error) return html`<span class="bad"><${Sign} of="dead" /> ${r.error}</span>`;
  const other = r.version && r.version !== newest;
  if (other) return html`<span class="wait"><${Sign} of="soon" /> version ${r.version}</span>`;
  if (!r.found && !r.deleted) return html`<span class="soft">nothing</span>`;
  return html`<span class="good"><${Sign} of="ok" /> ${r.deleted ? "remembers the delete" : "has it"}</span>`;
}
