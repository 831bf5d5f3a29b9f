// Displays a value as text, JSON, hex or base64. JSON is colored and indented, but its numbers and strings are never
// parsed and re-encoded, so they appear exactly as stored.
import { useState } from "preact/hooks";
import { send } from "chord/api.js";
import { asText, fromBase64url, pieces, toBase64, utf8, wholeCharacters } from "chord/bytes.js";
import { pathOf } from "chord/database.js";
import { bytes, count } from "chord/format.js";
import { html } from "chord/html.js";
import { Bytes, Problem } from "chord/parts.js";

export function Value({ of }) {
  const start = fromBase64url(of.preview ?? ""), whole = start.length === Number(of.bytes);
  const text = whole ? asText(start) : null, json = text !== null && isJSON(text);
  const [chosen, choose] = useState(null), [failure, fail] = useState(null);
  const fits = json && /^\s*[[{]/.test(text) ? "JSON" : readable(start) ? "text" : "hex";
  const form = chosen === "JSON" && !json ? fits : chosen ?? fits;
  const seen = form === "text" && !whole ? wholeCharacters(start) : start;
  const shown = {
    text: () => html`<${Bytes} of=${seen} lines />`,
    JSON: () => html`<${JSONText} text=${text} />`,
    hex: () => dump(seen),
    base64: () => html`<span class="bytes">${toBase64(seen)}</span>`,
  };
  return html`
    <div class="value">
      <div class="bar">
        <div role="group" aria-label="Show as">${Object.keys(shown).filter(f => f !== "JSON" || json).map(f => html`
          <button type="button" class="tab" aria-pressed=${f === form} onClick=${() => choose(f)}>${f}</button>`)}
        </div>
        <span class="soft">${bytes(of.bytes)}</span>
        <button type="button" onClick=${() => save(of).then(fail, fail)}>Download</button>
      </div>
      <pre tabindex="0" class=${form}>${shown[form]()}</pre>
      ${!whole && html`
        <p class="soft">Showing the first ${count(seen.length)} of ${count(of.bytes)} bytes.</p>`}
      ${failure && html`<${Problem} of=${failure} />`}
    </div>`;
}

async function save(record) {
  const url = URL.createObjectURL(await (await send(pathOf(record, "/value"))).blob());
  Object.assign(document.createElement("a"), { href: url, download: "value" }).click();
  setTimeout(URL.revokeObjectURL, 60000, url);
}

function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

const readable = data => pieces(data, true).reduce((n, p) => n + (p.mark?.length ?? 0), 0) <= data.length / 2;

function dump(data) {
  const lines = [];
  for (let i = 0; i < data.length; i += 16) {
    const row = Array.from(data.subarray(i, i + 16)), hex = row.map(b => b.toString(16).padStart(2, "0"));
    const halves = [hex.slice(0, 8), hex.slice(8)].map(half => half.join(" ").padEnd(23));
    const text = row.map(b => (b > 31 && b < 127 ? String.fromCharCode(b) : "·")).join("");
    lines.push([i.toString(16).padStart(4, "0"), ...halves, text].join("  "));
  }
  return lines.join("\n");
}

const token = /"(?:[^"\\]|\\.)*"|[^\s"[\]{},:]+|[[\]{},:]/gs;

/** Splits JSON text into its original tokens. Only the whitespace between them is changed. */
function JSONText({ text }) {
  const parts = text.match(token), shown = [];
  let depth = 0;
  const line = () => shown.push(`\n${"  ".repeat(depth)}`);
  parts.forEach((part, i) => {
    const opens = part === "[" || part === "{", closes = part === "]" || part === "}";
    const empty = (opens && /^[\]}]/.test(parts[i + 1])) || (closes && /^[[{]/.test(parts[i - 1]));
    if (closes) depth--;
    if (closes && !empty) line();
    if (part[0] === '"') {
      const kind = parts[i + 1] === ":" ? "name" : "string";
      shown.push(html`<span class=${kind}><${Bytes} of=${utf8(part)} lines /></span>`);
    } else shown.push(/^[[\]{},:]/.test(part) ? part : html`<span class="number">${part}</span>`);
    if (part === ":") shown.push(" ");
    if (opens) depth++;
    if (part === "," || (opens && !empty)) line();
  });
  return shown;
}
