// The diagram of a ring of more than eight servers, in the style of the simulator's replay: each virtual node is a dot
// on a circle, with an arrow to its successor. A server that has one virtual node is labeled at that node. Other
// servers have no single position, so they are listed on an inner circle.
import { useMemo } from "preact/hooks";
import { arc, arrow, bow, chord, middle, point, spread } from "chord/circle.js";
import { percent } from "chord/format.js";
import { html } from "chord/html.js";
import { Disc, Traffic, troubled } from "chord/servers.js";
import { standing, turn } from "chord/state.js";

const mostArrows = 120; // with more virtual nodes, a successor pointer is too short to see

/** See Picture for the properties. width is the diagram's width in CSS pixels. */
export function LargeRing({ state, names, selected, select, mark, hops, now, width }) {
  const { processes, nodes } = state;
  const looks = new Map(processes.map(p => [p.id, standing(p)]));
  const stops = !mark ? [] : hops.length ? hops.map(h => ({ ...h, at: turn(h.node.id) })) : holdersOf(state, mark);
  // Recompute only after a change, because a ring may have a thousand virtual nodes.
  const changes = [nodes, names, selected, width, [...looks.values()].join(), mark?.at, stops.map(s => s.at).join()];
  const plan = useMemo(() => layOut({ state, names, looks, selected, mark, stops, width }), changes);
  const ring = useMemo(() => html`<${Nodes} ...${{ nodes, plan, names, looks, selected, select }} />`, changes);
  const { seats, px, radius, place } = plan;
  const between = (a, b, pull) => bow(seats.get(a).at, seats.get(a).r, seats.get(b).at, seats.get(b).r, pull);
  const visited = new Set(stops.map(s => s.node.addr));
  const stress = p => (visited.has(p.addr) ? "visited" : "");

  return html`
    <svg viewBox="0 0 640 640" class=${`large ${mark ? "marked" : ""}`} style=${{ "--px": `${px}px` }}>
      ${ring}
      ${!mark && html`<${Traffic} state=${state} now=${now} between=${between} links />`}
      ${processes.filter(p => seats.has(p.id)).map(p => {
        const { at, r, size, named } = seats.get(p.id), out = r === radius;
        return html`
          <${Disc} key=${p.id} p=${p} at=${at} r=${r} look=${looks.get(p.id)} size=${size}
            selected=${selected === p.id} select=${select}>
            ${named && html`
              <${Spoke} at=${at} r=${r + (out ? 15 : -11) * px} out=${out} kind=${stress(p)}
                text=${names.get(p.id)} />`}
          <//>`;
      })}
      ${mark && html`<${Route} stops=${stops} plan=${plan} keyAt=${place(mark.at)}
        nameOf=${addr => names.get(processes.find(p => p.addr === addr)?.id) ?? addr} />`}
    </svg>`;
}

/** The virtual nodes that hold a key's replicas: for each holder, its first serving node at or after the key. */
function holdersOf({ nodes, processes }, mark) {
  return mark.holders.flatMap((id, i) => {
    const own = nodes.filter(n => n.process === id && n.serving), n = own.find(n => n.at >= mark.at) ?? own[0];
    return n ? [{ at: n.at, node: processes.find(p => p.id === id), kind: i ? "replica" : "owner" }] : [];
  });
}

/**
 * Decides where everything goes. In the result, px is a CSS pixel in the diagram's units, place maps a ring position to
 * the position at which it is drawn, and seats has each server's marker: {at, r, size, named}.
 */
function layOut({ state: { processes, nodes }, names, looks, selected, mark, stops, width }) {
  const px = 640 / width, single = processes.every(p => p.nodes.length <= 1);
  const labelLength = Math.min(130, 7.5 * px * Math.max(...[...names.values()].map(name => name.length)));
  const radius = middle - 18 * px - (single || mark ? labelLength : 0);
  const onRing = single ? nodes.map(n => n.process) : [];
  const inside = mark ? [] : processes.map(p => p.id).filter(id => !onRing.includes(id)); // a key needs the space
  const visited = processes.filter(p => stops.some(s => s.node.addr === p.addr)).map(p => p.id);
  const important = id => id === selected || troubled(looks.get(id)) || visited.includes(id);
  const dotSize = (count, r) => Math.max(1.6 * px, Math.min(5.5 * px, 2 * r / count));
  const seats = new Map();
  const seat = (ids, turns, r, labelsAt, gap, more = []) => {
    // If not all labels fit, label the important servers and every few of the others.
    const room = gap / (2 * Math.PI * labelsAt), every = Math.ceil(ids.length * room / 0.85);
    const named = ids.map((id, i) => important(id) || i % every === 0);
    const place = spread([...turns.filter((_, i) => named[i]), ...more], room);
    ids.forEach((id, i) => {
      const size = id === selected || troubled(looks.get(id)) ? 7.5 * px : dotSize(ids.length, r);
      seats.set(id, { at: place(turns[i]), r, size, named: named[i] });
    });
    return place;
  };
  const inner = radius - (width < 500 ? 34 : 48) * px;
  seat(inside, inside.map((_, i) => i / inside.length), inner, Math.max(40, inner - labelLength), 10 * px);
  const place = seat(onRing, single ? nodes.map(n => n.at) : [], radius, radius, (width < 500 ? 16 : 24) * px,
    mark ? [mark.at, ...stops.map(s => s.at)] : []);
  return { px, radius, single, place, seats, dot: dotSize(2 * nodes.length, radius) };
}

/** The circle, and each virtual node's key range and successor pointer. */
function Nodes({ nodes, plan: { px, radius, single, place, seats, dot }, names, looks, selected, select }) {
  const serving = nodes.filter(n => n.serving), band = radius - 15 * px;
  const look = n => (n.process === selected ? "on" : troubled(looks.get(n.process)) ? looks.get(n.process) : "");
  const range = (n, r) => arc(place(n.at), (place(n.at) - place(n.at - n.size) + 1) % 1 || n.size, r);
  const pointer = (n, i) => {
    const from = place(n.at), to = place(turn(n.successor.id)), span = (to - from + 1) % 1;
    // A node of a server that has not reported yet may well be serving.
    const unreported = nodes.some(m => m.id === n.successor.id && looks.get(m.process) === "unknown");
    const wrong = n.successor.id !== serving[(i + 1) % serving.length].id && !unreported;
    const curve = wrong || span > 0.25 ? chord(from, to, radius, 26 * px)
      : [point(from, radius), point(from + span / 2, radius * (2 - Math.cos(Math.PI * span)) + 16 * px),
        point(to, radius)];
    return html`<${Arrow} kind=${`next ${wrong ? "wrong" : ""}`} curve=${curve} head=${6 * px} gap=${7 * px} />`;
  };
  const marker = n => {
    const [x, y] = point(place(n.at), radius), seat = seats.get(n.process);
    return html`
      ${seat && n.process === selected && html`
        <path class="tie" d=${bow(seat.at, seat.r, place(n.at), radius, 0.5)} />`}
      <circle class=${n.serving ? `vnode ${look(n)}` : "empty"} cx=${x} cy=${y}
        r=${n.process === selected || !n.serving ? 4 * px : dot} />`;
  };
  return html`
    <circle class="outline" cx=${middle} cy=${middle} r=${radius} />
    ${serving.map((n, i) => html`
      <path key=${n.id} class=${`arc ${i % 2 ? "odd" : ""} ${look(n)}`} d=${range(n, band)}
        onClick=${() => select(n.process)}>
        <title>Key range owned by ${names.get(n.process)}: ${percent(n.size)} of the ring</title>
      </path>`)}
    ${serving.map(n => !n.inSync && html`<path class="unsettled" d=${range(n, band - 9 * px)} />`)}
    ${nodes.length <= mostArrows && serving.map((n, i) => n.successor && pointer(n, i))}
    ${!single && nodes.map(n => looks.get(n.process) !== "left" && marker(n))}`;
}

/** A key, and either the steps of its lookup or its replicas. */
function Route({ stops, plan: { px, radius, single, place }, keyAt, nameOf }) {
  const line = s => s.from && s.from.id !== s.node.id && html`
    <${Arrow} kind=${`route ${s.kind} via-${s.via}`} head=${10 * px} gap=${11 * px}
      curve=${chord(place(turn(s.from.id)), place(s.at), radius, 70 * px)} />`;
  const badge = s => {
    const [x, y] = point(place(s.at), radius);
    return html`
      <g class=${s.number ? `hop ${s.kind}` : `holds ${s.kind}`}>
        <circle cx=${x} cy=${y} r=${10 * px} />${s.number && html`<text x=${x} y=${y}>${s.number}</text>`}
      </g>
      ${!single && html`
        <${Spoke} at=${place(s.at)} r=${radius + 15 * px} out kind="visited" text=${nameOf(s.node.addr)} />`}`;
  };
  return html`
    <path class="pin" d=${`M${point(keyAt, radius - 22 * px)}L${point(keyAt, radius + 11 * px)}`} />
    <${Spoke} at=${keyAt} r=${radius + 15 * px} out kind="pin" text="key" />
    ${stops.map(line)}
    ${stops.map(badge)}`;
}

function Arrow({ kind, curve, head, gap }) {
  const { shaft, tip } = arrow(curve, head, gap);
  return html`<g class=${`arrow ${kind}`}><path d=${shaft} /><polygon points=${tip} /></g>`;
}

/** A label along a radius, so that neighbors do not overlap. It starts at r and runs outward or inward. */
function Spoke({ at, r, out, kind, text }) {
  const left = at > 0.5, angle = 360 * at + (left ? 90 : -90);
  return html`<text class=${`${left === out ? "ends" : "starts"} ${kind}`}
    transform=${`translate(${point(at, r)}) rotate(${angle.toFixed(1)})`}>${text}</text>`;
}
