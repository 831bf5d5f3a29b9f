// The buttons that kill and start servers in a --dev ring.
import { useState } from "preact/hooks";
import { send } from "chord/api.js";
import { html } from "chord/html.js";
import { Problem } from "chord/parts.js";

export const kill = id => send(`dev/processes/${id}/kill`, { method: "POST" });

export function Kill({ state, id }) {
  if (id === state.self) return html`<span class="soft">This server hosts the dashboard.</span>`;
  return html`<${Action} name="Kill server" kind="danger" run=${() => kill(id)} />`;
}

export function Start() {
  return html`<${Action} name="Add a server" kind="start" run=${() => send("dev/processes", { method: "POST" })} />`;
}

function Action({ name, run, kind }) {
  const [doing, setDoing] = useState(false), [failure, fail] = useState(null);
  const act = async () => {
    setDoing(true);
    fail(null);
    await run().catch(fail);
    setDoing(false);
  };
  return html`
    <button type="button" class=${kind} disabled=${doing} onClick=${act}>${name}</button>
    ${failure && html`<${Problem} of=${failure} />`}`;
}
