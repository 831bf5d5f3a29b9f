// The links over which servers do not call each other directly.
import { clock } from "chord/format.js";
import { html } from "chord/html.js";
import { Table } from "chord/parts.js";
import { linksOf } from "chord/state.js";

/** A table of the links that the given servers report, or nothing if all their links are direct. */
export function Links({ state, of = state.processes }) {
  const rows = linksOf(state, of);
  if (rows.length === 0) return null;
  const columns = [
    { name: "From", value: l => l.from.addr, show: l => l.from.addr },
    { name: "To", value: l => l.peer, show: l => l.peer },
    { name: "State", value: say, show: l => html`<span class=${tone(l)}>${say(l)}</span>` },
    { name: "Since", value: l => l.since, show: l => clock(l.since), wide: true },
  ];
  return html`
    <section class="processes">
      <h2>Broken links</h2>
      <${Table} label="Broken links" rows=${rows} id=${l => l.from.id + l.peer} columns=${columns} />
    </section>`;
}

const tone = l => (l.state === "bridged" ? "wait" : "bad");

function say({ state, via, calling }) {
  if (state === "bridged") return `bridged through ${via}`;
  if (state === "refused") return "refused, because the peer cannot call back";
  return calling ? "down, but the peer's calls arrive" : state;
}
