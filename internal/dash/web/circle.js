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
