// Editing a value, in rings that allow it. Every request names the version that the user saw, so it cannot overwrite a
// concurrent change.
import { useState } from "preact/hooks";
import { send } from "chord/api.js";
import { asText, fromHex, toHex, utf8 } from "chord/bytes.js";
import { pathOf } from "chord/database.js";
import { html } from "chord/html.js";
import { Problem } from "chord/parts.js";

const most = 256 << 10; // larger values can only be replaced by uploading a file

const focus = element => element?.focus(); // one function for all renderings, so that it is called only once

const condition = record => (record.found ? { "If-Match": record.version } : { "If-None-Match": "*" });

/** Replaces the record that was read. */
export const put = (record, body) => send(pathOf(record), { method: "PUT", body, headers: condition(record) });

export function Edit({ record, done }) {
  const [draft, setDraft] = useState(null), [busy, setBusy] = useState(false);
  const [failure, fail] = useState(null), [sure, ask] = useState(false);
  const run = async work => {
    setBusy(true);
    fail(null);
    await work().catch(fail);
    setBusy(false);
  };
  const change = work => run(async () => {
    await work();
    setDraft(null);
    ask(false);
    done();
  });
  const store = body => change(() => put(record, body));
  const remove = () => change(() => send(pathOf(record), { method: "DELETE", headers: condition(record) }));
  const submit = e => {
    e.preventDefault();
    const body = draft.hex ? fromHex(draft.text) : utf8(draft.text);
    if (body) store(body);
    else fail(new Error("Enter an even number of hex digits (0-9, a-f)."));
  };
  const look = () => {
    fail(null);
    done();
  };
  const changed = failure?.status === 412;
  const problem = changed ? html`<${Changed} look=${look} />` : failure && html`<${Problem} of=${failure} />`;
  if (draft) {
    return html`
      <form class="edit" onSubmit=${submit}>
        <label>New value${draft.hex && " (hex)"}
          <textarea ref=${focus} rows="6" spellcheck=${false} value=${draft.text}
            onInput=${e => setDraft({ ...draft, text: e.target.value })} /></label>
        <button class="primary" disabled=${busy}>Save</button>
        <button type="button" onClick=${() => setDraft(null)}>Cancel</button>
        ${problem}
      </form>`;
  }
  return html`
    <div class="edit">
      ${Number(record.bytes) <= most && !record.elements && html`
        <button type="button" disabled=${busy} onClick=${() => run(async () => setDraft(await draftOf(record)))}>
          ${record.found ? "Edit" : "Create"}</button>`}
      ${!record.elements && html`<label class="button">Upload a file
        <input type="file" onChange=${e => e.target.files[0] && store(e.target.files[0])} /></label>`}
      ${record.found && !sure && html`<button type="button" class="danger" onClick=${() => ask(true)}>Delete</button>`}
      ${record.found && sure && html`
        <button type="button" class="danger" disabled=${busy} onClick=${remove}>Confirm delete</button>
        <button type="button" onClick=${() => ask(false)}>Cancel</button>`}
      ${problem}
    </div>`;
}

const Changed = ({ look }) => html`
  <div class="problem" role="alert">
    <b>The key has changed since you read it. Nothing was overwritten.</b>
    <p><button type="button" onClick=${look}>Load the current value</button> Your edits are kept.</p>
  </div>`;

/** The whole value, to be edited as text or, if a text field would change it, as hex. */
async function draftOf(record) {
  const answer = record.found && await send(pathOf(record, "/value"));
  const data = new Uint8Array(answer ? await answer.arrayBuffer() : 0), text = asText(data);
  if (text !== null && !/[^\P{Cc}\n\t]/u.test(text)) return { text, hex: false }; // \r would become \n
  return { text: toHex(data).replace(/(..){1,16}/g, "$&\n"), hex: true };
}
