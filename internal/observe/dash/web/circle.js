// Geometry of the ring diagram, which is 640 units square. Positions are fractions of a turn, clockwise from the top.
import { useEffect, useRef, useState } from "preact/hooks";

export const middle = 320, ring = 262, band = 22, discs = 150, inner = ring - band / 2 - 7;

export const point = (at, r) => {
  const angle = 2 * Math.PI * at;
  return [middle + r * Math.sin(angle), middle - r * Math.cos(angle)].map(v => +v.toFixed(2));
};

const arcTo = (at, r, size) => `A${r} ${r} 0 ${size > 0.5 ? 1 : 0} 1 ${point(at, r)}`;

/** The arc of a node's key range, which has the given size and ends at the node's position. */
export function arc(at, size, r) {
  const whole = size > 0.9999; // two halves, because an arc cannot end where it begins
  return `M${point(at - size, r)}${whole ? arcTo(at - 0.5, r, 0.5) + arcTo(at, r, 0.5) : arcTo(at, r, size)}`;
}

/** The line that separates two arcs. */
export const edge = at => `M${point(at, ring - band / 2 - 1)}L${point(at, ring + band / 2 + 1)}`;

/** A curve between two points that bends toward the center. With a factor of 0, it bends the most. */
export function bow(from, r, to, s, pull = 0.8) {
  const a = point(from, r), b = point(to, s), by = [0, 1].map(i => middle + pull * ((a[i] + b[i]) / 2 - middle));
  return `M${a}Q${by} ${b}`;
}

/** The start, control point and end of a curve through the inside of a circle, at least depth deep. */
export function chord(from, to, r, depth) {
  const span = (to - from + 1.5) % 1 - 0.5;
  return [point(from, r), point(from + span / 2, Math.max(0, r - depth - 2.2 * r * Math.abs(span))), point(to, r)];
}

/** An arrow along a curve as chord returns it. The arrow stops about gap short of the curve's end. */
export function arrow([a, by, b], head, gap) {
  const mix = (p, q, t) => p.map((v, i) => v + (q[i] - v) * t);
  const t = Math.max(0.6, 1 - gap / (2 * Math.hypot(b[0] - by[0], b[1] - by[1]) || 1));
  const control = mix(a, by, t), [x, y] = mix(control, mix(by, b, t), t);
  const angle = Math.atan2(y - control[1], x - control[0]);
  const back = (side, length) => [x - length * Math.cos(angle + side), y - length * Math.sin(angle + side)];
  return { shaft: `M${a}Q${control} ${back(0, head / 2)}`, tip: `${[x, y]} ${back(0.42, head)} ${back(-0.42, head)}` };
}

/**
 * Returns a function that maps ring positions to drawn positions. It keeps their order, and moves them just enough to
 * put the given anchors about gap apart.
 */
export function spread(anchors, gap) {
  const real = [...new Set(anchors)].sort((a, b) => a - b), drawn = [...real], n = real.length;
  if (n < 2) return at => at;
  const apart = Math.min(gap, 1 / n);
  const at = (list, i) => list[(i + n) % n] + Math.floor(i / n); // continues around the ring
  for (let round = 0; round < 200; round++) {
    for (let i = 0; i < n; i++) {
      const overlap = Math.max(0, apart - (at(drawn, i + 1) - drawn[i]));
      drawn[i] -= overlap / 2;
      drawn[(i + 1) % n] += overlap / 2;
    }
  }
  return position => {
    const p = position - Math.floor(position), i = real.findLastIndex(a => a <= p);
    const part = (p - at(real, i)) / (at(real, i + 1) - at(real, i));
    return (at(drawn, i) + part * (at(drawn, i + 1) - at(drawn, i)) + 1) % 1;
  };
}

/** A ribbon from a server's disc to one of its arcs, widening to the arc's width. */
export function ribbon(at, size, disc) {
  const gap = Math.min(0.0006, size / 4), from = point(disc, discs), by = point(at - size / 2, 175);
  return `M${from}Q${by} ${point(at - size + gap, inner)}${arcTo(at - gap, inner, size - 2 * gap)}Q${by} ${from}Z`;
}

/** Shortens server addresses by omitting the host or the port if all servers share it. */
export function shortNames(processes) {
  const split = processes.map(({ addr }) => [addr.slice(0, addr.lastIndexOf(":")), addr.slice(addr.lastIndexOf(":"))]);
  const [hosts, ports] = [0, 1].map(i => new Set(split.map(parts => parts[i])).size);
  const name = (addr, [host, port]) => (hosts === 1 && ports > 1 ? port : ports === 1 && hosts > 1 ? host : addr);
  const clipped = text => (text.length > 22 ? `${text.slice(0, 9)}…${text.slice(-12)}` : text);
  return new Map(processes.map((p, i) => [p.id, clipped(name(p.addr, split[i]))]));
}

const still = matchMedia("(prefers-reduced-motion: reduce)");

/** Animates named numbers toward their targets over half a second, unless the user prefers reduced motion. */
export function useEased(targets, wanted) {
  const [, draw] = useState(0), now = useRef(targets);
  useEffect(() => {
    const start = performance.now(), old = now.current;
    if (!wanted || still.matches || old === targets || document.hidden) {
      now.current = targets;
      return;
    }
    let frame = 0;
    const step = time => {
      const part = Math.min(1, Math.max(0, (time - start) / 500)), ease = 1 - (1 - part) ** 3;
      const between = ([k, v]) => [k, old.has(k) ? old.get(k) + (v - old.get(k)) * ease : v];
      now.current = part === 1 ? targets : new Map([...targets].map(between));
      if (part < 1) frame = requestAnimationFrame(step);
      draw(time);
    };
    frame = requestAnimationFrame(step);
    return () => cancelAnimationFrame(frame);
  }, [targets]);
  return wanted && !still.matches ? now.current : targets;
}
