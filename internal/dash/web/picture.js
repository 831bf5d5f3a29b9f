// The ring diagram: key ranges on the outside, and the servers that own them on the inside. Up to eight servers each
// get a color and ribbons to their ranges. In a larger ring, only selected and unhealthy servers stand out.
import { useMemo } from "preact/hooks";
import {
  arc, band, bow, discs, edge, inner, middle, point, ribbon, ring, shortNames, useEased,
} from "chord/circle.js";
import { html } from "chord/html.js";
import { Sign, standings } from "chord/signs.js";
import { colorOf, flowsAt, linksOf, standing, turn } from "chord/state.js";

const few = 8;

export const open = id => { location.hash = `#/process/${id}`; };

/**
 * selected is a server's ID, and select(id) is called to change it. mark highlights a key: {at, holders}, where holders
 * lists the IDs of its servers, owner first. hops lists the nodes that a lookup contacted.
 */
export function Picture({ state, selected, select, mark, hops = [], now }) {
  const { processes, nodes } = state, colored = processes.length <= few;
  const names = useMemo(() => shortNames(processes), [processes.map(p => p.addr).join()]);
  const looks = new Map(processes.map(p => [p.id, standing(p)]));
  const targets = useMemo(() => new Map([
    ...processes.map((p, i) => [p.id, i / processes.length]),
    ...nodes.filter(n => n.serving).map(n => [n.id, n.size]),
  ]), [processes.length, nodes]);
  const eased = useEased(targets, nodes.length <= 200);
  const at = id => eased.get(id) ?? 0, ids = new Map(processes.map(p => [p.addr, p.id]));
  const hue = id => (colored ? `c${colorOf(state, id)}` : "");
  const standsOut = p => selected === p.id || (colored ? looks.get(p.id) !== "left" : troubled(looks.get(p.id)));
  const look = id => (!colored && troubled(looks.get(id)) ? `trouble ${looks.get(id)}` : "");
  const dims = nodes.some(n => n.process === selected && n.serving);

  const keys = e => {
    const i = processes.findIndex(p => p.id === selected), step = steps[e.key];
    if (step && processes.length) select(processes.at((i + step + (i < 0 && step < 0)) % processes.length).id);
    else if (e.key === "Enter" && selected) open(selected);
    else if (e.key === "Escape") select(null);
    else return;
    e.preventDefault();
  };
  // Redraw only after a change, because a ring may have a thousand arcs.
  const arcs = useMemo(() => html`<${Arcs} nodes=${nodes} colored=${colored} selected=${selected} select=${select}
    at=${at} hue=${hue} look=${look} names=${names} />`,
  [nodes, eased, selected, names, colored || [...looks.values()].join()]);

  return html`
    <div class="picture" role="listbox" tabindex="0" onKeyDown=${keys}
      aria-label="Servers in the ring. Use the arrow keys to select a server and Enter to open it."
      aria-activedescendant=${selected && `disc-${selected}`}>
      <svg viewBox="0 0 640 640" class=${`${dims ? "dims" : mark ? "marked" : ""} ${colored ? "" : "many"}`}>
        <circle class="track" cx=${middle} cy=${middle} r=${ring} stroke-width=${band} />
        ${arcs}
        ${nodes.map(n => n.serving && !n.settled && html`
          <path key=${`u${n.id}`} class="unsettled" d=${arc(n.at, n.size, ring + band / 2 + 7)} />`)}
        ${nodes.map(n => !n.serving && looks.get(n.process) !== "left" && html`
          <${Dot} key=${`x${n.id}`} kind="empty" at=${n.at} from=${ring} size="4" />`)}
        ${flowsAt(state, now).map(f => ids.has(f.from) && ids.has(f.to) && html`
          <path class="flow" d=${bow(at(ids.get(f.from)), discs, at(ids.get(f.to)), discs, 0)} />`)}
        ${!mark && linksOf(state).map(l => ids.has(l.peer) && html`
          <${Link} state=${l.state} ends=${[at(l.from.id), at(ids.get(l.peer))]} />`)}
        ${mark && !hops.length && mark.holders.map((id, i) => html`
          <path class=${`holds ${i ? "" : "owner"}`} d=${bow(mark.at, inner, at(id), discs)} />`)}
        ${[...processes].sort((a, b) => standsOut(a) - standsOut(b)).map(p => html`
          <${Disc} key=${p.id} p=${p} at=${at(p.id)} look=${looks.get(p.id)} hue=${hue(p.id)}
            name=${standsOut(p) && names.get(p.id)} size=${colored ? 19 : standsOut(p) ? 10 : 3.4}
            selected=${selected === p.id} select=${select} />`)}
        ${hops.map((h, i) => html`<${Hop} hops=${hops} i=${i} />`)}
        ${mark && html`<${Dot} kind="key" at=${mark.at} from=${ring} size="8" />`}
        ${mark && !hops.length && html`<${Label} at=${mark.at} text="key" />`}
      </svg>
    </div>`;
}

const steps = { ArrowRight: 1, ArrowDown: 1, ArrowLeft: -1, ArrowUp: -1 };
const troubled = look => look !== "alive" && look !== "left";

/** One arc for each node's key range and, in a small ring, a ribbon from the arc to its server. */
function Arcs({ nodes, colored, selected, select, at, hue, look, names }) {
  const serving = nodes.filter(n => n.serving), on = n => (selected === n.process ? "on" : "");
  const size = n => at(n.id) || n.size;
  return html`
    ${colored && serving.map(n => html`
      <path key=${n.id} class=${`ribbon ${hue(n.process)} ${on(n)}`} d=${ribbon(n.at, size(n), at(n.process))} />`)}
    <g stroke-width=${band}>${serving.map((n, i) => html`
      <path key=${n.id} class=${`arc ${hue(n.process)} ${i % 2 ? "odd" : ""} ${on(n)} ${look(n.process)}`}
        d=${arc(n.at, size(n), ring)} onClick=${() => select(n.process)}>
        <title>Key range owned by ${names.get(n.process)}: ${(100 * n.size).toFixed(1)}% of the ring</title>
      </path>`)}
    </g>
    ${colored && serving.map(n => html`<path class="edge" d=${edge(n.at)} />`)}`;
}

/** A broken link. Both directions are drawn from the same end, so that their dashes coincide. */
function Link({ state, ends }) {
  return html`<path class=${`broken ${state}`} d=${bow(Math.min(...ends), discs, Math.max(...ends), discs)} />`;
}

function Disc({ p, at, look, hue, name, size, selected, select }) {
  const [x, y] = point(at, discs), label = `${p.addr}, ${standings[look].say}`;
  return html`
    <g id=${`disc-${p.id}`} role="option" aria-selected=${selected} aria-label=${label}
      class=${`disc ${hue} ${look} ${selected ? "on" : ""}`}
      onClick=${() => select(p.id)} onDblClick=${() => open(p.id)}>
      <title>${label}</title>
      <circle class="reach" cx=${x} cy=${y} r=${Math.max(size + 6, 11)} />
      <circle class="body" cx=${x} cy=${y} r=${size} />
      ${size > 5 && look !== "alive" && html`
        <${Sign} of=${look} x=${x - size * 0.6} y=${y - size * 0.6} size=${size * 1.2} />`}
      ${name && html`<text x=${x} y=${y + size + 19}>${name}</text>`}
    </g>`;
}

/** A lookup hop: its number outside the ring, and a line from the last node that responded. */
function Hop({ hops, i }) {
  const turns = hops.map(h => turn(h.node.id)), at = turns[i];
  const before = hops.slice(0, i).findLastIndex(h => h.kind !== "failed");
  return html`
    <g class=${`hop ${hops[i].kind} via-${hops[i].via}`}>
      ${before >= 0 && html`<path d=${bow(turns[before], inner, at, inner)} />`}
      <${Dot} at=${at} from=${inner} size="5" />
      <${Dot} at=${at} from=${ring + 34} size="13" />
      <${Label} at=${at} text=${i + 1} />
    </g>`;
}

function Dot({ kind, at, from, size }) {
  const [x, y] = point(at, from);
  return html`<circle class=${kind} cx=${x} cy=${y} r=${size} />`;
}

function Label({ at, text }) {
  const [x, y] = point(at, ring + 34);
  return html`<text x=${x} y=${y + 5}>${text}</text>`;
}
