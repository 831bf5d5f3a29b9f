// One server: its load, its storage, and the routing state of its virtual nodes.
import { useState } from "preact/hooks";
import { get } from "chord/api.js";
import { Fingers } from "chord/fingers.js";
import { bytes, clock, count, duration, millis, percent, plural, rate } from "chord/format.js";
import { Happened } from "chord/happened.js";
import { html } from "chord/html.js";
import { Kill } from "chord/lab.js";
import { Links } from "chord/links.js";
import { Id, Problem, Rates, usePolled } from "chord/parts.js";
import { Picture } from "chord/picture.js";
import { open } from "chord/servers.js";
import { Sign, standings } from "chord/signs.js";
import { addressOf, standing } from "chord/state.js";
import { tell } from "chord/story.js";

export function ProcessPage({ state, args, now }) {
  const id = args[1], p = state.processes.find(p => p.id === id);
  const { answer, failure } = usePolled(signal => get(`processes/${id}`, { signal }), 5000, [id]);
  if (!p) {
    return html`
      <h1 tabindex="-1">Server <${Id} of=${id} /></h1>
      <p>This server is not in the ring. It may have been removed.</p>
      <p><a href="#/">Back to the ring</a></p>`;
  }
  const { say, tone } = standings[standing(p)];
  const dated = p.since > 0 && standing(p) === p.state; // since refers to state, and not to "joining", for example
  const lines = (answer?.events ?? []).reduce((all, e) => tell(all, e, id => addressOf(state, id)), []);
  return html`
    <h1 tabindex="-1">${p.addr}</h1>
    <p class=${`state ${tone}`}>
      <${Sign} of=${standing(p)} /> ${say}${dated && ` since ${clock(p.since)}`}${p.error && `: ${p.error}`}
    </p>
    <div class="columns">
      <section class="stage">
        <${Picture} state=${state} selected=${id} select=${next => next && open(next)} now=${now} />
        ${state.dev && p.state === "alive" && html`<p class="chosen"><${Kill} state=${state} id=${id} /></p>`}
      </section>
      <div class="side">
        <${Facts} p=${p} now=${now} />
        ${answer && html`<${Rates} history=${answer.history} />`}
        <${Happened} lines=${lines} />
      </div>
    </div>
    <${Links} state=${state} of=${[p]} />
    ${failure && html`<${Problem} of=${failure} />`}
    ${answer && html`<${Nodes} state=${state} nodes=${answer.nodes} />`}`;
}

function Facts({ p, now }) {
  if (!p.seen) return html`<section><p>This server has not reported its status yet.</p></section>`;
  const errors = p.rates.errors > 0 ? `, ${rate(p.rates.errors)} errors/s` : "";
  const facts = [
    ["Last seen", `${duration(Math.max(0, now - p.seen))} ago`],
    ["Throughput", `${rate(p.rates.reads)} reads/s, ${rate(p.rates.writes)} writes/s${errors}`],
    ["Latency", `median ${millis(p.rates.p50_ms)}, p99 ${millis(p.rates.p99_ms)}`],
    ["Records", count(p.records)],
    p.store === "memory" ? ["Memory", `${bytes(p.memory_bytes)} of ${bytes(p.memory_limit)}`]
      : ["Disk", `${bytes(p.disk_bytes)} used, ${bytes(p.free_bytes)} free`],
    ["Self-check", p.check && answers(p.check)],
    ["Zone", p.zone],
    ["Version", p.version],
    ["Uptime", p.started && duration(now - p.started)],
    ["Rejecting clients", p.restoring && "the ring is being restored from a snapshot"],
    ["Rejecting writes", p.store_error || p.clock_error],
  ];
  return html`
    <section><dl>${facts.filter(([, value]) => value).map(([name, value]) => html`
      <dt>${name}</dt><dd>${value}</dd>`)}
    </dl></section>`;
}

/** The results of the self-check on this server. */
function answers({ answers, keys, wrong, latest, off }) {
  const bad = Math.max(wrong, latest.length);
  const checked = `${plural(answers, "response")} on ${plural(keys, "key")}, ${bad ? count(bad) : "none"} wrong`;
  return off ? `${checked}; this server's own responses are not checked: ${off}` : checked;
}

/** The server's virtual nodes, each with its predecessor, successor list, fingers and replica set. */
function Nodes({ state, nodes }) {
  return html`
    <section class="processes">
      <h2>Virtual nodes</h2>
      <p class="soft">A server takes several positions on the ring, called virtual nodes, to even out its share of the
        keys. Each virtual node has its own predecessor, successor list and finger table.</p>
      ${nodes.map((n, i) => html`<${Node} key=${n.id} n=${n} ring=${state.nodes} first=${i === 0} />`)}
    </section>`;
}

function Node({ n, ring, first }) {
  const [shown, show] = useState(first);
  const extra = n.fingers.filter(f => !n.finger_table.some(r => r.node?.id === f.id));
  const state = !n.serving ? "not serving" : n.settled && !n.degraded ? "replicas in sync" : "syncing replicas";
  return html`
    <details class="node" open=${shown} onToggle=${e => show(e.currentTarget.open)}>
      <summary><${Id} of=${n.id} /> <b>${percent(n.share)}</b> <span class="soft">of the ring, ${state}</span></summary>
      ${shown && html`<${Fingers} n=${n} nodes=${ring} />`}
      <div class="known">
        <${Refs} title="Predecessor" refs=${n.predecessor ? [n.predecessor] : []} />
        <${Refs} title="Successors" refs=${n.successors} />
        ${extra.length > 0 && html`<${Refs} title="Extra fingers" refs=${extra} />`}
        <${Refs} title="Replica set" refs=${n.group} />
      </div>
    </details>`;
}

const Refs = ({ title, refs }) => html`
  <div><h3>${title}</h3><ul class="refs">${refs.map(r => html`<li><${Id} of=${r.id} /> ${r.addr}</li>`)}</ul></div>`;
