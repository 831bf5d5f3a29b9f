// Repair progress and failures, derived from the state that the page already has.
import { bytes, clock, count, duration, percent, plural } from "chord/format.js";
import { html } from "chord/html.js";
import { Picture } from "chord/picture.js";
import { open } from "chord/servers.js";
import { Sign, standings } from "chord/signs.js";
import { flowsAt, lagsOf, standing } from "chord/state.js";

export function RepairPage({ state, now }) {
  const sum = name => count(state.processes.reduce((n, p) => n + Number(p.repair[name]), 0));
  const serving = state.nodes.filter(n => n.serving), agree = serving.filter(n => n.inSync).length;
  const lags = lagsOf(state.processes), ranges = plural(serving.length, "key range");
  const short = state.processes.some(p => p.state === "alive" && !p.alone && p.replication?.smallest_set > 0 &&
    p.replication.smallest_set < p.replicas);
  let lead = "All replicas are in sync.";
  if (agree < serving.length) lead = `Replicas are in sync for ${count(agree)} of ${ranges}.`;
  else if (lags.length > 0) lead = "Some replicas are behind.";
  else if (short) lead = "Some keys have too few replicas.";
  return html`
    <h1 tabindex="-1">Repair</h1>
    <p class="lead">${lead}</p>
    <div class="columns">
      <section class="stage"><${Picture} state=${state} select=${open} now=${now} /></section>
      <div class="side">
        <ul class="numbers">
          <li><b>${sum("comparing")}</b> key ranges being repaired</li>
          <li><b>${sum("waiting")}</b> key ranges queued</li>
          <li><b>${sum("held")}</b> key ranges waiting for a server to return</li>
          <li><b>${sum("left")}</b> records left to copy</li>
        </ul>
        <${Jobs} title="Replicas that are behind" list=${lags} show=${l => html`
          <span>${l.addr}</span><${Lag} lag=${l} findings=${state.findings} />`} />
        <${Jobs} title="Progress by server" list=${state.processes.filter(busy)} show=${p => html`
          <a href=${`#/process/${p.id}`}>${p.addr}</a><${Progress} p=${p} />`} />
        <${Jobs} title="Transfers in progress" list=${flowsAt(state, now)} show=${f => html`
          <span>${f.from} <${Sign} of="left" label="to" /> ${f.to}</span>
          <span>${plural(f.records, "record")}, ${bytes(f.bytes)}</span>`} />
        <${Jobs} title="Failed repairs" list=${state.processes.flatMap(failures)} show=${f => html`
          <span>${f.by} with ${f.addr}</span><span class="bad">${f.text}</span>
          <span class="soft">${plural(f.count, "failure")}, the latest at ${clock(f.last)}</span>`} />
        <p class="soft">The owner of a key range compares it with each replica after a membership change, and once a
          minute by default. A replica that is in sync costs one small round trip.</p>
      </div>
    </div>`;
}

const busy = ({ repair }) => repair.comparing + repair.waiting + repair.held + repair.behind + Number(repair.left) > 0;
const failures = p => p.troubles.filter(t => t.kind === "compared").map(t => ({ ...t, by: p.addr }));

function Jobs({ title, list, show }) {
  if (!list.length) return null;
  return html`
    <section><h2>${title}</h2><ul class="jobs">${list.map(job => html`<li>${show(job)}</li>`)}</ul></section>`;
}

/** The progress of a server that is behind, in the words of chord doctor. */
function Lag({ lag: { addr, copied, left }, findings }) {
  const finding = findings.find(f => f.addr === addr && (f.id === "behind" || f.id === "stalled"));
  const part = copied / (copied + left);
  return html`
    ${left > 0 && html`<progress value=${part} aria-label="copied">${percent(part)}</progress>`}
    <span class=${finding?.id === "stalled" ? "bad" : "soft"}>${finding?.why ?? "not in sync"}</span>`;
}

function Progress({ p }) {
  const { moved, left, left_ms, held, held_ms } = p.repair, part = Number(moved) / (Number(moved) + Number(left));
  if (Number(left) > 0) {
    return html`
      <progress value=${part} aria-label="copied">${percent(part)}</progress>
      <span>${percent(part)}, ${plural(left, "record")} left${left_ms > 0 && `, about ${duration(left_ms)}`}</span>`;
  }
  if (held === 0) return html`<span class="soft">${standings[standing(p)].say}</span>`;
  return html`
    <span class="wait"><${Sign} of="stopped" /> Re-replication of ${plural(held, "key range")} starts
      within ${duration(held_ms)}</span>`;
}
