// Formatting of numbers and times. A size of -1 and a time of 0 mean unknown.

export const count = n => Math.round(Number(n)).toLocaleString("en");

export const plural = (n, one, many = `${one}s`) => `${count(n)} ${Number(n) === 1 ? one : many}`;

export function bytes(n) {
  let value = Number(n);
  if (value < 0) return "?";
  for (const unit of ["B", "kB", "MB", "GB", "TB"]) {
    if (value < 1000 || unit === "TB") return `${value.toFixed(value < 10 && unit !== "B" ? 1 : 0)} ${unit}`;
    value /= 1000;
  }
}

export const rate = n => (n < 10 && n > 0 ? n.toFixed(1) : count(n));

/** A latency, or a dash if there were no operations. */
export const millis = ms => (ms === 0 ? "–" : ms < 10 ? `${ms.toFixed(1)} ms` : duration(ms));

export function duration(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const s = ms / 1000;
  if (s < 10) return `${s.toFixed(1)} s`;
  if (s < 120) return `${Math.round(s)} s`;
  if (s < 7200) return `${Math.round(s / 60)} min`;
  return s < 172800 ? `${Math.round(s / 3600)} h` : `${Math.round(s / 86400)} d`;
}

export const percent = part => `${(100 * part).toFixed(part < 0.1 ? 1 : 0)}%`;

const time = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const day = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", year: "numeric" });

/** The time of day, preceded by the date unless that is today. */
export function clock(ms) {
  const there = new Date(ms);
  const today = there.toDateString() === new Date().toDateString();
  return today ? time.format(there) : `${day.format(there)}, ${time.format(there)}`;
}

export const capitalized = text => text[0].toUpperCase() + text.slice(1);

/** Capitalizes a message from the server and ends it with a period. */
export const sentence = text => text && capitalized(text) + (/[.!?:]$/.test(text) ? "" : ".");
