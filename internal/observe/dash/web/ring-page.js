// The overview: the ring's health, its diagram, the doctor's findings and recent events.
import { useState } from "preact/hooks";
import { get } from "chord/api.js";
import { bytes, capitalized, clock, count, duration, millis, percent, plural, rate, sentence } from "chord/format.js";
import { Happened } from "chord/happened.js";
import { html } from "chord/html.js";
import { Kill, Start } from "chord/lab.js";
import { Links } from "chord/links.js";
import { Command, Rates, Table, usePolled } from "chord/parts.js";
import { Picture } from "chord/picture.js";
import { Sign, standings } from "chord/signs.js";
import { colorOf, standing } from "chord/state.js";

export function RingPage({ state, now }) {
  const [selected, select] = useState(null);
  const { answer: history } = usePolled(signal => get("history", { signal }), 10000, [state.self]);
  return html`
    <${Verdict} state=${state} />
    <div class="columns">
      <section class="stage" aria-label="The ring">
        <${Picture} state=${state} selected=${selected} select=${select} now=${now} />
        <${Chosen} state=${state} id=${selected} />
      </section>
      <div class="side">
        <${ToDo} findings=${state.findings} />
        ${history && html`<${Rates} history=${history} />`}
        <${Happened} lines=${state.lines} />
      </div>
    </div>
    <${Processes} state=${state} now=${now} />
    <${Links} state=${state} />`;
}

function Verdict({ state }) {
  if (state.lost) return html`<p class="lead">Last known status: ${state.sentence} ${sentence(state.detail)}</p>`;
  const severity = state.severity === "note" ? "ok" : state.severity;
  return html`
    <section class=${`verdict ${severity}`} role="status">
      <${Sign} of=${severity} size="40" />
      <div><h1 tabindex="-1">${state.sentence}</h1><p>${sentence(state.detail)}</p></div>
    </section>`;
}

function ToDo({ findings }) {
  return html`
    <section class="todo">
      <h2>Problems</h2>
      ${findings.length === 0 && html`<p class="soft">No problems found.</p>`}
      <ul>${findings.map(f => html`<${Finding} key=${f.id + f.what} f=${f} />`)}</ul>
    </section>`;
}

function Finding({ f }) {
  return html`
    <li>
      <${Sign} of=${f.severity} label=${f.severity} />
      <div>
        <h3>${f.addr ? f.what : capitalized(f.what)}</h3>
        <p>${sentence(f.why)} ${f.since > 0 && html`<span class="soft">Since ${clock(f.since)}.</span>`}</p>
        ${f.do.map(step => html`
          <p class="step">${sentence(step.on ? `on ${step.on}: ${step.text}` : step.text)}</p>
          ${step.command && html`<${Command} text=${step.command} />`}`)}
        <p class="step"><a href=${f.doc} target="_blank">Documentation</a></p>
      </div>
    </li>`;
}

/** The line below the diagram: the selected server and, with --dev, the buttons to kill or add one. */
function Chosen({ state, id }) {
  const p = state.processes.find(p => p.id === id);
  if (!p && !state.dev) return html`<p class="chosen soft">Select a server to see its key ranges.</p>`;
  if (!p) return html`<p class="chosen soft">Select a server to inspect or kill it. <${Start} /></p>`;
  const own = state.nodes.filter(n => n.process === id && n.serving);
  const share = percent(own.reduce((sum, n) => sum + n.size, 0));
  const owns = own.length > 0 && ` and owns ${share} of the ring in ${plural(own.length, "key range")}`;
  return html`
    <p class="chosen">
      <span><b>${p.addr}</b> is ${standings[standing(p)].say}${owns}.</span>
      <a class="button" href=${`#/process/${id}`}>Details</a>
      ${state.dev && (p.state === "alive" ? html`<${Kill} state=${state} id=${id} />` : html`<${Start} />`)}
    </p>`;
}

function Processes({ state, now }) {
  const columns = [
    { name: "Server", value: p => p.addr, show: p => html`<${Name} state=${state} p=${p} />` },
    { name: "State", value: p => standings[standing(p)].rank, show: p => html`<${Standing} p=${p} />` },
    { name: "Zone", value: p => p.zone ?? "", show: p => p.zone, wide: true },
    { name: "Records", value: records, show: p => ifSeen(p, count(p.records)), number: true, wide: true },
    { name: "Ops/s", value: operations, show: p => ifSeen(p, rate(operations(p))), number: true },
    { name: "p99", value: p => p.rates.p99_ms, show: p => ifSeen(p, millis(p.rates.p99_ms)), number: true, wide: true },
    { name: "Free space", value: freeBytes, show: p => ifSeen(p, bytes(freeBytes(p))), number: true, wide: true },
    { name: "Last seen", value: p => -p.seen, show: p => ago(p, now), number: true, wide: true },
  ];
  return html`
    <section class="processes">
      <h2>Servers</h2>
      <${Table} label="Servers" rows=${state.processes} id=${p => p.id}
        columns=${columns.filter(c => c.name !== "Zone" || state.processes.some(p => p.zone))} />
    </section>`;
}

const Name = ({ state, p }) => html`
  <a href=${`#/process/${p.id}`}><i class=${`dot c${colorOf(state, p.id)}`} />${p.addr}</a>`;

const Standing = ({ p }) => {
  const { say, tone } = standings[standing(p)];
  return html`<span class=${tone}><${Sign} of=${standing(p)} />${say}</span>`;
};

const records = p => Number(p.records);
const operations = p => p.rates.reads + p.rates.writes;
const freeBytes = p => (p.store === "memory" ? Number(p.memory_limit) - Number(p.memory_bytes) : Number(p.free_bytes));
const ifSeen = (p, text) => (p.seen ? text : "?");
const ago = (p, now) => (p.seen ? `${duration(Math.max(0, now - p.seen))} ago` : "never");
