// What clients are doing now: the load of each server, the hottest keys and tags, and the slowest commands.
import { get } from "chord/api.js";
import { fromBase64url, wholeCharacters } from "chord/bytes.js";
import { inDatabase } from "chord/database.js";
import { clock, count, millis, percent, plural, rate } from "chord/format.js";
import { html } from "chord/html.js";
import { Bytes, Problem, Table, usePolled } from "chord/parts.js";

const rows = 10, maxArgs = 8;

export function TopPage({ state }) {
  const { answer: top, failure } = usePolled(signal => get("top", { signal }), 1000, []);
  return html`
    <h1 tabindex="-1">Top</h1>
    ${failure && html`<${Problem} of=${failure} />`}
    ${!top && !failure && html`<p class="soft">Loading…</p>`}
    ${top && html`
      <div class="top">
        <p class="lead">${rate(top.rate)} operations per second on ${plural(top.servers.length, "server")}, in the
          5 seconds before ${clock(top.at)}.</p>
        ${top.missing.map(m => html`<${Problem} key=${m.addr} of=${missing(m)} />`)}
        <div class="columns">
          <${Hot} kind="Key" list=${top.keys} none="No key stands out." />
          <${Hot} kind="Tag" list=${top.tags} none="No hash tag stands out." />
        </div>
        <${Servers} list=${top.servers} processes=${state.processes} />
        <${Slowest} list=${top.slowest} />
      </div>`}`;
}

const missing = m => ({
  message: `${m.addr} is ${m.reason === "old" ? "too old to report its activity" : "unreachable"}.`,
  hint: `Its clients are not included. ${m.reason === "old" ? "" : m.error}`,
});

function Hot({ kind, list, none }) {
  const title = `Hottest ${kind.toLowerCase()}s`;
  return html`
    <section>
      <h2>${title}</h2>
      ${!list.length ? html`<p class="soft">${none}</p>` : html`
        <div class="scroll"><table aria-label=${title}>
          <thead><tr>
            <th>${kind}</th>${["DB", "Ops/s", "Share"].map(n => html`<th class="number">${n}</th>`)}
          </tr></thead>
          <tbody>${list.slice(0, rows).map(h => html`
            <tr>
              <td class="name"><${Name} h=${h} linked=${kind === "Key"} /></td>
              ${[h.db, rate(h.rate), percent(h.share)].map(n => html`<td class="number">${n}</td>`)}
            </tr>`)}
          </tbody>
        </table></div>`}
    </section>`;
}

function Name({ h, linked }) {
  if (!h.name_bytes) return html`<a href=${inDatabase("#/keys/", h.db)}>All keys of the database</a>`;
  const start = fromBase64url(h.name);
  if (start.length < h.name_bytes) { // only the start is known, so the link lists the keys with that prefix
    const text = html`<${Bytes} of=${wholeCharacters(start)} />`;
    return html`${linked ? html`<a href=${inDatabase(`#/keys/${h.name}`, h.db)}>${text}</a>` : text}<span
      class="soft">… ${count(h.name_bytes)} bytes</span>`;
  }
  const text = html`<${Bytes} of=${start} />`;
  return linked ? html`<a href=${inDatabase(`#/key/${h.name}`, h.db)}>${text}</a>` : text;
}

const latency = ms => (ms > 0 && ms < 1 ? `${ms.toFixed(2)} ms` : millis(ms));

function Servers({ list, processes }) {
  const link = s => {
    const id = processes.find(p => p.addr === s.addr && p.state === "alive")?.id;
    return id ? html`<a href=${`#/process/${id}`}>${s.addr}</a>` : s.addr;
  };
  const protocols = s => Object.entries(s.protocols).filter(([, n]) => n > 0)
    .map(([name, n]) => `${name} ${percent(n / s.rate)}`).join(", ");
  const columns = [
    { name: "Server", value: s => s.addr, show: link },
    { name: "Protocols", value: protocols, show: protocols, wide: true },
    { name: "Ops/s", value: s => s.rate, show: s => rate(s.rate), number: true },
    { name: "p50", value: s => s.p50_ms, show: s => latency(s.p50_ms), number: true },
    { name: "p99", value: s => s.p99_ms, show: s => latency(s.p99_ms), number: true },
  ];
  return html`
    <section>
      <h2>Servers</h2>
      <${Table} label="Servers" columns=${columns} rows=${list} id=${s => s.addr} />
      <p class="soft">An operation counts on the server that received it from the client.</p>
    </section>`;
}

function Slowest({ list }) {
  return html`
    <section>
      <h2>Slowest commands of the last minute</h2>
      ${!list.length ? html`<p class="soft">No commands.</p>` : html`
        <div class="scroll"><table aria-label="Slowest commands">
          <thead><tr>
            <th>Command</th><th class="number">DB</th><th class="number">Took</th>
            ${["At", "Server", "Protocol", "Client"].map(n => html`<th class="wide">${n}</th>`)}
          </tr></thead>
          <tbody>${list.slice(0, rows).map(c => html`
            <tr>
              <td class="name">
                <${Arguments} c=${c} /><small class="narrow">${clock(c.at)} on ${c.server}</small>
              </td>
              <td class="number">${c.db}</td><td class="number">${latency(c.took_ms)}</td>
              ${[clock(c.at), c.server, c.protocol, c.client].map(text => html`<td class="wide">${text}</td>`)}
            </tr>`)}
          </tbody>
        </table></div>`}
    </section>`;
}

const Arguments = ({ c }) => html`
  ${c.args.slice(0, maxArgs).map(arg => html`<${Bytes} of=${fromBase64url(arg)} />${" "}`)}
  <span class="soft">${c.args.length > maxArgs && "… "}${c.batch > 1 && `in a pipeline of ${count(c.batch)}`}</span>`;
