// Parts that both ring diagrams share: the marker of a server, and the lines between servers.
import { point } from "chord/circle.js";
import { html } from "chord/html.js";
import { Sign, standings } from "chord/signs.js";
import { flowsAt, linksOf } from "chord/state.js";

export const open = id => { location.hash = `#/process/${id}`; };

export const troubled = look => look !== "alive" && look !== "left";

/** A server's marker, at the position at on the circle of radius r. The children are its label. */
export function Disc({ p, at, r, look, hue = "", size, selected, select, children }) {
  const [x, y] = point(at, r), label = `${p.addr}, ${standings[look].say}`;
  return html`
    <g id=${`disc-${p.id}`} role="option" aria-selected=${selected} aria-label=${label}
      class=${`disc ${hue} ${look} ${selected ? "on" : ""}`}
      onClick=${() => select(p.id)} onDblClick=${() => open(p.id)}>
      <title>${label}</title>
      <circle class="reach" cx=${x} cy=${y} r=${size + 5} />
      <circle class="body" cx=${x} cy=${y} r=${size} />
      ${look !== "alive" && html`<${Sign} of=${look} x=${x - size * 0.6} y=${y - size * 0.6} size=${size * 1.2} />`}
      ${children}
    </g>`;
}

/** The transfers in progress and the broken links. between(a, b, pull) returns the curve between two servers' IDs. */
export function Traffic({ state, now, between, links }) {
  const ids = new Map(state.processes.map(p => [p.addr, p.id]));
  // Both directions of a link are drawn from the same end, so that their dashes coincide.
  const ends = l => [l.from.id, ids.get(l.peer)].sort();
  return html`
    ${flowsAt(state, now).map(f => ids.has(f.from) && ids.has(f.to) && html`
      <path class="flow" d=${between(ids.get(f.from), ids.get(f.to), 0)} />`)}
    ${links && linksOf(state).map(l => ids.has(l.peer) && html`
      <path class=${`broken ${l.state}`} d=${between(...ends(l))} />`)}`;
}
