// Finding a key by name, or listing keys by prefix.
import { useEffect, useState } from "preact/hooks";
import { get } from "chord/api.js";
import { fromBase64url, fromHex, toBase64url, utf8 } from "chord/bytes.js";
import { DatabaseField, inDatabase, singleShard } from "chord/database.js";
import { bytes, clock, percent, plural } from "chord/format.js";
import { html } from "chord/html.js";
import { Bytes, Problem } from "chord/parts.js";

const page = 100;
const spread = `Keys are spread over the ring by hash. Finding one key takes a few RPCs at most, but listing keys scans
  every server.`;

export function KeysPage({ state, args, db }) {
  const prefix = args[1];
  const find = key => { if (key.length) location.hash = inDatabase(`#/key/${toBase64url(key)}`, db); };
  const list = key => { location.hash = inDatabase(`#/keys/${toBase64url(key)}`, db); };
  const choose = other => { location.hash = inDatabase(`#/${args[0]}`, other); };
  return html`
    <div class="heading"><h1 tabindex="-1">Keys</h1><${DatabaseField} db=${db} choose=${choose} /></div>
    <div class="finders">
      <${Finder} label="Find a key" button="Find" go=${find} />
      <${Finder} label="List keys by prefix" button="List" hint="Leave empty for all keys" go=${list} />
    </div>
    ${prefix === undefined ? html`
      <p class="soft">${singleShard(db) ? "All keys of this database are stored on one replica set." : spread}</p>`
      : html`<${List} key=${prefix} prefix=${prefix} db=${db} />`}
    ${state.edit && html`
      <p class="soft">To create a key, find it by name, then click Create on its page.</p>`}`;
}

/** A field for a key, as text or as bytes in hex. */
function Finder({ label, button, hint = "", go }) {
  const [hex, setHex] = useState(false), [text, setText] = useState(""), [bad, setBad] = useState(false);
  const submit = e => {
    e.preventDefault();
    const key = hex ? fromHex(text) : utf8(text);
    setBad(!key);
    if (key) go(key);
  };
  return html`
    <form class="finder" onSubmit=${submit}>
      <label>${label}<input value=${text} placeholder=${hint} onInput=${e => setText(e.target.value)}
        spellcheck=${false} autocomplete="off" autocapitalize="off" aria-invalid=${bad} /></label>
      <label class="check">
        <input type="checkbox" checked=${hex} onChange=${e => setHex(e.target.checked)} /> hex
      </label>
      <button>${button}</button>
      ${bad && html`<p class="bad" role="alert">Enter an even number of hex digits (0-9, a-f).</p>`}
    </form>`;
}

/** Lists keys in hash order, a page at a time, and shows how much of the ring has been scanned. */
function List({ prefix, db }) {
  const [list, set] = useState({ keys: [], after: "", seen: 0, done: false, failure: null });
  const [wanted, want] = useState(page);
  const { keys, after, seen, done, failure } = list, enough = done || failure || keys.length >= wanted;
  useEffect(() => {
    if (enough) return;
    const stop = new AbortController();
    get(inDatabase(`keys?prefix=${prefix}&after=${after}&limit=${page}`, db), { signal: stop.signal }).then(
      more => set({ ...more, keys: [...keys, ...more.keys], failure: null }),
      failure => stop.signal.aborted || set({ ...list, failure }),
    );
    return () => stop.abort();
  }, [list, wanted]);
  const scanned = ` in the first ${percent(seen)} of the ${singleShard(db) ? "database" : "ring"}.`;
  return html`
    <p role="status">${plural(keys.length, "key")}${done ? "." : scanned}
      ${" "}<span class="soft">Keys are listed in hash order, not sorted.</span></p>
    ${keys.length > 0 && html`
      <div class="scroll"><table aria-label="Keys">
        <thead><tr><th>Key</th><th>Type</th><th class="number">Size</th><th class="wide">Expires</th></tr></thead>
        <tbody>${keys.map(k => html`<${Row} key=${k.key} k=${k} />`)}</tbody>
      </table></div>`}
    ${failure && html`
      <${Problem} of=${failure} />
      <button type="button" onClick=${() => set({ ...list, failure: null })}>Try again</button>`}
    ${!enough && html`<p class="soft">Scanning…</p>`}
    ${enough && !done && !failure && html`
      <button type="button" onClick=${() => want(keys.length + page)}>Load more</button>`}`;
}

const Row = ({ k }) => html`
  <tr>
    <td class="name"><a href=${inDatabase(`#/key/${k.key}`, k.db)}><${Bytes} of=${fromBase64url(k.key)} /></a></td>
    <td>${k.form === "plain" ? "string" : k.form}</td>
    <td class="number">${bytes(k.bytes)}</td>
    <td class="wide">${k.expires ? clock(k.expires) : "never"}</td>
  </tr>`;
