// The diagram of a ring of up to eight servers: colored key ranges on the outside, and their owners on the inside.
import { useMemo } from "preact/hooks";
import { arc, band, bow, discs, edge, inner, middle, point, ribbon, ring, useEased } from "chord/circle.js";
import { html } from "chord/html.js";
import { Disc, Traffic } from "chord/servers.js";
import { colorOf, standing, turn } from "chord/state.js";

/** See Picture for the properties. */
export function SmallRing({ state, names, selected, select, mark, hops, now }) {
  const { processes, nodes } = state;
  const looks = new Map(processes.map(p => [p.id, standing(p)]));
  const targets = useMemo(() => new Map([
    ...processes.map((p, i) => [p.id, i / processes.length]),
    ...nodes.filter(n => n.serving).map(n => [n.id, n.size]),
  ]), [processes.length, nodes]);
  const eased = useEased(targets, nodes.length <= 200);
  const at = id => eased.get(id) ?? 0, hue = id => `c${colorOf(state, id)}`;
  const named = p => selected === p.id || looks.get(p.id) !== "left";
  const dims = nodes.some(n => n.process === selected && n.serving);
  // Redraw only after a change, because a ring may have a thousand arcs.
  const arcs = useMemo(() => html`
    <${Arcs} nodes=${nodes} selected=${selected} select=${select} at=${at} hue=${hue} names=${names} />`,
  [nodes, eased, selected, names]);

  return html`
    <svg viewBox="0 0 640 640" class=${dims ? "dims" : mark ? "marked" : ""}>
      <circle class="track" cx=${middle} cy=${middle} r=${ring} stroke-width=${band} />
      ${arcs}
      ${nodes.map(n => n.serving && !n.inSync && html`
        <path key=${`u${n.id}`} class="unsettled" d=${arc(n.at, n.size, ring + band / 2 + 7)} />`)}
      ${nodes.map(n => !n.serving && looks.get(n.process) !== "left" && html`
        <${Dot} key=${`x${n.id}`} kind="empty" at=${n.at} from=${ring} size="4" />`)}
      <${Traffic} state=${state} now=${now} links=${!mark}
        between=${(a, b, pull) => bow(at(a), discs, at(b), discs, pull)} />
      ${mark && !hops.length && mark.holders.map((id, i) => html`
        <path class=${`holds ${i ? "" : "owner"}`} d=${bow(mark.at, inner, at(id), discs)} />`)}
      ${[...processes].sort((a, b) => named(a) - named(b)).map(p => html`
        <${Disc} key=${p.id} p=${p} at=${at(p.id)} r=${discs} look=${looks.get(p.id)} hue=${hue(p.id)} size=${19}
          selected=${selected === p.id} select=${select}>
          ${named(p) && html`<${Label} at=${at(p.id)} from=${discs} down=${38} text=${names.get(p.id)} />`}
        <//>`)}
      ${hops.map(h => html`<${Hop} h=${h} />`)}
      ${mark && html`<${Dot} kind="key" at=${mark.at} from=${ring} size="8" />`}
      ${mark && !hops.length && html`<${Label} at=${mark.at} text="key" />`}
    </svg>`;
}

/** One arc for each node's key range, and a ribbon from the arc to its server. */
function Arcs({ nodes, selected, select, at, hue, names }) {
  const serving = nodes.filter(n => n.serving), on = n => (selected === n.process ? "on" : "");
  const size = n => at(n.id) || n.size;
  return html`
    ${serving.map(n => html`
      <path key=${n.id} class=${`ribbon ${hue(n.process)} ${on(n)}`} d=${ribbon(n.at, size(n), at(n.process))} />`)}
    <g stroke-width=${band}>${serving.map(n => html`
      <path key=${n.id} class=${`arc ${hue(n.process)} ${on(n)}`}
        d=${arc(n.at, size(n), ring)} onClick=${() => select(n.process)}>
        <title>Key range owned by ${names.get(n.process)}: ${(100 * n.size).toFixed(1)}% of the ring</title>
      </path>`)}
    </g>
    ${serving.map(n => html`<path class="edge" d=${edge(n.at)} />`)}`;
}

/** A step of a lookup: its number outside the ring, and a line from the last node that responded. */
function Hop({ h }) {
  const at = turn(h.node.id);
  return html`
    <g class=${`hop ${h.kind} via-${h.via}`}>
      ${h.from && html`<path d=${bow(turn(h.from.id), inner, at, inner)} />`}
      <${Dot} at=${at} from=${inner} size="5" />
      <${Dot} at=${at} from=${ring + 34} size="13" />
      <${Label} at=${at} text=${h.number} />
    </g>`;
}

function Dot({ kind, at, from, size }) {
  const [x, y] = point(at, from);
  return html`<circle class=${kind} cx=${x} cy=${y} r=${size} />`;
}

function Label({ at, from = ring + 34, down = 5, text }) {
  const [x, y] = point(at, from);
  return html`<text x=${x} y=${y + down}>${text}</text>`;
}
