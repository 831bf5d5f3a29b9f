// The first elements of a Redis hash, list, set, sorted set or stream.
import { fromBase64url, wholeCharacters } from "chord/bytes.js";
import { count, plural } from "chord/format.js";
import { html } from "chord/html.js";
import { Bytes } from "chord/parts.js";

const heads = { hash: ["Field", "Value"], "sorted set": ["Member", "Score"], stream: ["ID", "Field", "Value"] };

export function Elements({ of }) {
  const { count: all, first, large } = of.elements, head = heads[of.form];
  if (large) {
    return html`<p>This ${of.form} ${all >= 0 && `has ${plural(all, "element")} and `}is too large to show here.
      Read it with a Redis client.</p>`;
  }
  const some = first.length < all && `, of which these are the first ${first.length}`;
  return html`
    <p>A ${of.form} with ${plural(all, "element")}${some}:</p>
    <div class="elements" tabindex="0"><table aria-label="Elements">
      ${head && html`<thead><tr>${head.map(name => html`<th>${name}</th>`)}</tr></thead>`}
      <tbody>${first.map(parts => html`<tr>${parts.map(part => html`<td><${Part} of=${part} /></td>`)}</tr>`)}</tbody>
    </table></div>`;
}

function Part({ of }) {
  const start = fromBase64url(of.start), cut = start.length < of.bytes;
  return html`<${Bytes} of=${cut ? wholeCharacters(start) : start} lines />${cut && html`
    <span class="soft">… ${count(of.bytes)} bytes</span>`}`;
}
