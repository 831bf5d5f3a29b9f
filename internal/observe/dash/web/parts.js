// Small parts that the pages share.
import { useEffect, useRef, useState } from "preact/hooks";
import { pieces } from "chord/bytes.js";
import { duration, millis, rate } from "chord/format.js";
import { html } from "chord/html.js";

/** Displays arbitrary bytes as text without hiding any: on one line for keys, with line breaks for values. */
export function Bytes({ of, lines = false }) {
  if (!of.length) return html`<span class="bytes"><i>empty</i></span>`;
  return html`<bdi class="bytes">${pieces(of, lines).map(p => p.text ?? html`<i>${p.mark}</i>`)}</bdi>`;
}

/** The first digits of a ring ID, which are enough to distinguish it from other IDs. */
export const Id = ({ of }) => html`<code title=${of}>${of.slice(0, 8)}</code>`;

/** A command with a button that copies it. */
export function Command({ text }) {
  const [copied, setCopied] = useState(false), code = useRef();
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(text);
    } catch { // browsers allow clipboard access only on localhost or over TLS
      getSelection().selectAllChildren(code.current);
      document.execCommand("copy");
    }
    setCopied(true);
    setTimeout(setCopied, 1500, false);
  };
  return html`
    <span class="command">
      <code ref=${code}>${text}</code>
      <button type="button" onClick=${copy} aria-label=${`Copy: ${text}`}>${copied ? "copied" : "copy"}</button>
    </span>`;
}

export const Problem = ({ of }) => html`
  <div class="problem" role="alert"><b>${of.message}</b>${of.hint && html`<p>${of.hint}</p>`}</div>`;

/** Repeats a request while the component is shown. Returns the latest response and any error since then. */
export function usePolled(ask, every, inputs) {
  const [result, set] = useState({ answer: null, failure: null });
  useEffect(() => {
    const stop = new AbortController();
    let timer;
    set({ answer: null, failure: null });
    const run = async () => {
      try {
        if (!document.hidden) set({ answer: await ask(stop.signal), failure: null });
      } catch (failure) {
        if (stop.signal.aborted) return;
        set(old => ({ ...old, failure }));
      }
      if (every && !stop.signal.aborted) timer = setTimeout(run, every);
    };
    run();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, inputs);
  return result;
}

/** Throughput and latency over the last hour. */
export function Rates({ history }) {
  const sum = history.reads.map((n, i) => (n === null ? null : n + history.writes[i]));
  return html`
    <section class="charts">
      <${Chart} name="Operations/s" values=${sum} show=${rate} />
      <${Chart} name="p99 latency" values=${history.p99_ms} show=${millis} />
    </section>`;
}

const wide = 300, high = 56, every = 10000; // one sample every ten seconds

/** A line chart of a value over time, starting at its first sample. Missing samples appear as gaps. */
function Chart({ name, values, show }) {
  const known = values.filter(v => v !== null);
  const last = known.length ? show(known.at(-1)) : "–";
  if (known.length < 2) return html`<figure class="chart"><figcaption>${name} <b>${last}</b></figcaption></figure>`;
  const most = show(Math.max(...known));
  const shown = values.slice(Math.min(values.findIndex(v => v !== null), Math.max(0, values.length - 6)));
  const span = duration((shown.length - 1) * every);
  return html`
    <figure class="chart">
      <figcaption>${name} <b>${last}</b></figcaption>
      <svg viewBox=${`0 0 ${wide} ${high}`} preserveAspectRatio="none" role="img"
        aria-label=${`${name} in the last ${span}: now ${last}, peak ${most}`}>
        <path class="base" d=${`M0 ${high - 1}H${wide}`} /><path class="line" d=${line(shown)} />
      </svg>
      <small><span>${span} ago</span><span>peak ${most}</span><span>now</span></small>
    </figure>`;
}

function line(values) {
  const top = Math.max(...values) || 1, step = wide / Math.max(1, values.length - 1);
  let path = "", pen = "M";
  values.forEach((v, i) => {
    if (v !== null) path += `${pen}${(i * step).toFixed(1)} ${(high - 2 - (high - 6) * v / top).toFixed(1)}`;
    pen = v === null ? "M" : "L";
  });
  return path;
}

/** A table that sorts by any column. A column is {name, value(row), show(row), number?, wide?}. */
export function Table({ columns, rows, label, id }) {
  const [order, setOrder] = useState({ by: columns[0].name, down: false });
  const { value } = columns.find(c => c.name === order.by) ?? columns[0];
  const sorted = [...rows].sort((a, b) => compare(value(a), value(b)) * (order.down ? -1 : 1));
  const sort = c => setOrder({ by: c.name, down: c.name === order.by ? !order.down : !!c.number });
  const kind = c => `${c.number ? "number" : ""} ${c.wide ? "wide" : ""}`;
  const state = c => (c.name !== order.by ? undefined : order.down ? "descending" : "ascending");
  const arrow = { ascending: " ↑", descending: " ↓" };
  return html`
    <div class="scroll"><table aria-label=${label}>
      <thead><tr>${columns.map(c => html`
        <th scope="col" class=${kind(c)} aria-sort=${state(c)}>
          <button type="button" onClick=${() => sort(c)}>
            ${c.name}<span aria-hidden="true">${arrow[state(c)]}</span></button>
        </th>`)}
      </tr></thead>
      <tbody>${sorted.map(row => html`
        <tr key=${id(row)}>${columns.map(c => html`<td class=${kind(c)}>${c.show(row)}</td>`)}</tr>`)}
      </tbody>
    </table></div>`;
}

const compare = (a, b) => (typeof a === "string" ? a.localeCompare(b, "en", { numeric: true }) : a - b);
