// A guided tour of a --dev ring: store a key, see where it is, kill its owner, and watch the failover.
import { useEffect, useState } from "preact/hooks";
import { get } from "chord/api.js";
import { fromBase64url, toBase64url, utf8 } from "chord/bytes.js";
import { put } from "chord/edit.js";
import { millis, plural } from "chord/format.js";
import { Happened } from "chord/happened.js";
import { html } from "chord/html.js";
import { Location, markOf } from "chord/key-page.js";
import { Start, kill } from "chord/lab.js";
import { Bytes, Problem } from "chord/parts.js";
import { Picture } from "chord/picture.js";
import { Sign } from "chord/signs.js";

const names = ["hello", "apple", "river", "lamp", "violin", "cloud", "bread", "tiger"];
const read = name => get(`keys/${toBase64url(utf8(name))}`);
const nothing = { record: null, killed: null, healed: false, right: 0, wrong: 0, took: 0 };

export function TourPage({ state, now }) {
  const [tour, set] = useState(nothing), [name, setName] = useState(""), [failure, fail] = useState(null);
  const [selected, select] = useState(null), self = state.processes.find(p => p.id === state.self);
  const { record, killed } = tour;
  const doing = async work => {
    fail(null);
    await work().catch(fail);
  };
  useEffect(() => {
    doing(async () => setName(await keyElsewhere(self.addr)));
  }, []);
  useEffect(() => { // keep reading during the failover, as a client would
    if (!killed) return;
    const timer = setInterval(async () => {
      const began = performance.now(), record = await get(`keys/${tour.record.key}`).catch(() => null);
      const took = performance.now() - began;
      if (record?.found) set(t => ({ ...t, record, took, right: t.right + 1 }));
      else set(t => ({ ...t, wrong: t.wrong + 1 }));
    }, 500);
    return () => clearInterval(timer);
  }, [killed]);
  const store = e => {
    e.preventDefault();
    doing(async () => {
      const old = await read(name);
      if (!old.found) await put(old, utf8("world"));
      set({ ...nothing, record: await read(name) });
    });
  };
  const strike = () => doing(async () => {
    await kill(state.processes.find(p => p.addr === record.owner.addr).id);
    set({ ...nothing, record, killed: record.owner.addr });
  });
  const again = () => set(nothing);

  const alive = state.processes.filter(p => p.state === "alive").length, wanted = Math.min(self.replicas, alive);
  const dead = tour.healed ? null : killed; // a new server may reuse the address and take over the key
  const copies = record?.replicas.filter(r => r.found && r.version === record.version && r.addr !== dead).length;
  const moved = killed && record.owner.addr !== dead, healed = tour.healed || moved && copies >= wanted;
  useEffect(() => {
    if (healed) set(t => ({ ...t, healed }));
  }, [healed]);
  const at = healed ? 4 : killed ? 3 : record ? 2 : 1;
  return html`
    <h1 tabindex="-1">How a key survives a server failure</h1>
    <div class="columns">
      <section class="stage">
        <${Picture} state=${state} selected=${selected} select=${select} now=${now}
          mark=${record && markOf(state, record)} />
      </section>
      <div class="side">
        <ol class="tour">
          <${Step} n=${1} at=${at} title="Store a key">
            <p>You can write a key through any server and read it through any other.</p>
            <form onSubmit=${store}>
              <input aria-label="Key" value=${name} onInput=${e => setName(e.target.value)} required />
              <span>= world</span> <button class="primary">Store</button>
            </form>
          <//>
          <${Step} n=${2} at=${at} title="Find its owner">
            ${record && html`<${Location} record=${record} />`}
            ${record && (record.owner.addr === self.addr ? html`<${Mine} again=${again} />`
              : html`<${Victim} addr=${record.owner.addr} strike=${strike} />`)}
          <//>
          <${Step} n=${3} at=${at} open=${healed} title="Watch the failover">
            ${killed && html`
              <ul class="checks">
                <${Check} ok=${moved}>The next server takes over the key${moved && `: ${record.owner.addr}`}<//>
                <${Check} ok=${tour.right > 0}><${Reads} tour=${tour} /><//>
                <${Check} ok=${copies >= wanted}>${copies} of ${wanted} replicas are up to date<//>
              </ul>`}
          <//>
          <${Step} n=${4} at=${at} title="No data was lost">
            <p>The remaining servers took over the failed server's keys and rebuilt the missing replica. Add a server
              to watch it take its share of the keys.</p>
            <p><${Start} /> <button type="button" onClick=${again}>Start over</button></p>
          <//>
        </ol>
        ${failure && html`<${Problem} of=${failure} />`}
        <${Happened} lines=${state.lines} most=${5} />
      </div>
    </div>`;
}

/** A key that the server hosting this dashboard does not own, so that its owner can be killed. */
async function keyElsewhere(self) {
  for (const name of names) {
    if ((await read(name)).owner.addr !== self) return name;
  }
  return names[0];
}

function Step({ n, at, open, title, children }) {
  const here = n === at;
  return html`
    <li class=${here ? "here" : n < at ? "past" : "ahead"} aria-current=${here ? "step" : undefined}>
      <i>${n}</i><div><h2>${title}</h2>${(here || open) && children}</div>
    </li>`;
}

const Mine = ({ again }) => html`
  <p>This key's owner hosts the dashboard, so it cannot be killed from here.</p>
  <button type="button" onClick=${again}>Choose another key</button>`;

const Victim = ({ addr, strike }) => html`
  <button type="button" class="primary" onClick=${strike}>Kill ${addr}</button>
  <p class="soft">This simulates losing a machine: the server stops without warning, and its data is lost.</p>`;

const Check = ({ ok, children }) => html`
  <li><${Sign} of=${ok ? "ok" : "copying"} label=${ok ? "done" : "not yet"} /><span>${children}</span></li>`;

function Reads({ tour }) {
  const key = html`<${Bytes} of=${fromBase64url(tour.record.key)} />`;
  const failed = tour.wrong > 0 && `; ${plural(tour.wrong, "read")} failed`;
  if (tour.right === 0) return html`Reading ${key}${failed}`;
  return html`${plural(tour.right, "read")} of ${key} succeeded, the latest in ${millis(tour.took)}${failed}`;
}
