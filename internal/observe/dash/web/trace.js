// The trace of a lookup. Hops are counted as in "chord lookup" and in the simulator: each node that responds is one
// hop, including the owner. The node at which the lookup starts is not a hop, and neither is an RPC that fails.
import { millis, percent, plural } from "chord/format.js";
import { html } from "chord/html.js";
import { Id } from "chord/parts.js";
import { turn } from "chord/state.js";

/** The trace's RPCs, each with its number as text, and the last node that had responded before it (from). */
export function stepsOf(state, { id, trace }) {
  const first = trace.style === "process" && trace.hops.length > 0 ? ownStart(state, turn(id)) : [];
  let hops = 0, from = null;
  return [...first, ...trace.hops].map(h => {
    if (h.error) return { ...h, from, number: "×" };
    if (h.via !== "start") hops++;
    const step = { ...h, from, number: `${h.via === "start" ? 0 : hops}` };
    from = h.node;
    return step;
  });
}

/** A server starts its own lookup without an RPC, so the trace has no entry for that step. */
function ownStart({ nodes, processes, self }, key) {
  const own = nodes.filter(n => n.process === self && n.serving), n = own.findLast(n => n.at < key) ?? own.at(-1);
  if (!n) return [];
  const node = { id: n.id, addr: processes.find(p => p.id === self).addr };
  return [{ node, kind: "start", via: "start", why: "This server starts the lookup in its own routing tables." }];
}

export function Trace({ trace, steps }) {
  const failed = steps.filter(s => s.error).length, hops = steps.filter(s => !s.error && s.via !== "start").length;
  const cost = plural(hops, "hop") + (failed ? ` and ${plural(failed, "failed RPC")}` : "");
  return html`
    <section>
      <h2>${cost} in ${millis(trace.elapsed_ns / 1e6)}</h2>
      ${!steps.length && html`<p>This server owns the key itself.</p>`}
      <ol class="hops">${steps.map(h => html`<${Step} h=${h} />`)}</ol>
      <cite>${trace.style === "fingers" ? "Chord paper, section IV-D, Scalable Key Location"
        : "A server that knows the ring's members from gossip can skip the finger table."}</cite>
    </section>`;
}

const sources = {
  finger: "via finger", successor: "via successor list", gossip: "via gossip", predecessor: "via predecessor",
};

function Step({ h }) {
  const facts = [
    sources[h.via], h.rtt_ns > 0 && millis(h.rtt_ns / 1e6), h.left > 0 && `${percent(h.left)} of the ring left`,
  ];
  return html`
    <li class=${h.kind}>
      <i>${h.number}</i>
      <div><b>${h.node.addr}</b> <${Id} of=${h.node.id} /> <span class="soft">${facts.filter(Boolean).join(", ")}</span>
        <p>${h.error || h.why}</p></div>
    </li>`;
}
