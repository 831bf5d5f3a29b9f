// Status icons, and the server states that they stand for. The icons are SVG so that they look the same in every font.
// Color is never the only cue.
import { html } from "chord/html.js";

/** For each result of standing(process): a label that can follow "is", its color, and its sort order. */
export const standings = {
  dead: { say: "not responding", tone: "bad", rank: 0 },
  refusing: { say: "rejecting some requests", tone: "bad", rank: 1 },
  unknown: { say: "not reporting", tone: "wait", rank: 2 },
  unreachable: { say: "running, but unreachable", tone: "wait", rank: 2 },
  stopped: { say: "stopped", tone: "wait", rank: 3 },
  joining: { say: "joining", tone: "move", rank: 4 },
  copying: { say: "syncing replicas", tone: "move", rank: 5 },
  alive: { say: "healthy", tone: "good", rank: 6 },
  left: { say: "no longer in the ring", tone: "soft", rank: 7 },
};

const shapes = {
  dead: "M4 4L12 12M12 4L4 12",
  now: "M4 4L12 12M12 4L4 12",
  refusing: "M3.5 8H12.5",
  unknown: "M5.5 6A2.5 2.5 0 1 1 8 8.7V9.8M8 12.4V12.5",
  unreachable: "M3 8H5.5M10.5 8H13M9 4.5L7 11.5",
  stopped: "M6 4.5V11.5M10 4.5V11.5",
  soon: "M8 3.5V9.3M8 12.2V12.3",
  note: "M8 7.2V12M8 4V4.1",
  joining: "M8 3.5V12.5M3.5 8H12.5",
  copying: "M3.5 6H12L9.5 3.5M12.5 10H4L6.5 12.5",
  alive: "M3.8 8.4L6.8 11.4L12.4 5",
  ok: "M3.8 8.4L6.8 11.4L12.4 5",
  left: "M4 8H12L8.8 4.8M12 8L8.8 11.2",
  ring: "M8 3.6A4.4 4.4 0 1 1 7.9 3.6",
};

export function Sign({ of, size = 16, x, y, label }) {
  return html`
    <svg class=${`sign ${of}`} x=${x} y=${y} width=${size} height=${size} viewBox="0 0 16 16"
      role="img" aria-label=${label} aria-hidden=${!label}><path d=${shapes[of]} /></svg>`;
}
